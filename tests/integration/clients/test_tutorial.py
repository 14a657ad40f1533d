"""The tutorial's file is the sum of its steps, and prints what the tutorial shows."""

import re
import sys

import pytest

from actors.broker.node import wait_until
from seatwarden_client.testing import Seatwarden
from tests.support.cli import invoke
from tests.support.clients import CLIENTS, guide_section, run

PAGE = (CLIENTS.parent / "docs/tutorial.md").read_text()
(SCRIPT,) = guide_section("docs/tutorial.md", "The whole file")


def find_messages(output: str) -> list[str]:
    """Return the logged messages, without their times and the countdowns, which can vary."""
    messages = re.findall(r"^\d\d:\d\d:\d\d  (.*)", output, re.MULTILINE)
    return [message for message in messages if not message.startswith("countdown")]


def test_steps_add_up_to_the_whole_file() -> None:
    *steps, _ = re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL)
    assert "\n\n".join(steps) == SCRIPT


@pytest.mark.extended
@pytest.mark.seatwarden(time_scale=1)
def test_file_prints_the_shown_output_and_its_fold_is_explained(seatwarden: Seatwarden) -> None:
    script = SCRIPT.replace("amqp://127.0.0.1:5673/", seatwarden.amqp_url)
    output = run(sys.executable, "-c", script, cwd=CLIENTS / "python")
    assert "outcome: fold, by decision" in find_messages(output)
    assert find_messages(output) == find_messages(PAGE)
    assert "seconds left" in output

    def is_explained() -> bool:
        result = invoke("explain", "--archive", seatwarden.archive_url, "--player", "bob")
        return "grace-expired" in result.stdout

    wait_until(is_explained, "the archive to explain the fold")
