"""The tutorial's first turn. tests/system/clients/test_room.py tests the tutorial's room."""

import sys

from actors.broker.node import wait_until
from seatwarden_client.testing import Seatwarden
from tests.support.cli import invoke
from tests.support.clients import PYTHON_EXAMPLES, run


def test_first_turn_gives_a_player_without_a_session_the_grace_period(
    seatwarden: Seatwarden,
) -> None:
    for _ in range(2):  # The service would refuse a second turn with the same ids.
        output = run(sys.executable, "first_turn.py", seatwarden.amqp_url, cwd=PYTHON_EXAMPLES)
        *countdowns, outcome = output.splitlines()
        assert countdowns
        assert all(line.endswith(" seconds left") for line in countdowns)
        assert outcome == "fold, by decision"

    def is_explained() -> bool:
        result = invoke("explain", "--archive", seatwarden.archive_url, "--player", "eve")
        return "grace-expired" in result.stdout

    wait_until(is_explained, "the archive to explain the fold")
