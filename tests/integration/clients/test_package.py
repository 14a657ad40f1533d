"""The built client package, used by a backend whose module names clash with the service's."""

import shutil
import sys
from importlib.metadata import distributions
from pathlib import Path

from packaging.requirements import Requirement

from seatwarden_client.testing import Seatwarden
from tests.support.clients import FIRST_TURN_OUTCOME, PYTHON_EXAMPLES, install_client, run


def test_wheel_is_typed_and_has_few_dependencies(tmp_path: Path) -> None:
    install_client(tmp_path)
    (package,) = distributions(path=[str(tmp_path)])
    names = {Requirement(line).name for line in package.requires or ()}
    assert names == {"aio-pika", "aiormq", "pydantic"}
    assert (tmp_path / "seatwarden_client" / "py.typed").exists()


def test_example_runs_beside_its_own_actors_module(tmp_path: Path, seatwarden: Seatwarden) -> None:
    install_client(tmp_path)
    shutil.copy(PYTHON_EXAMPLES / "first_turn.py", tmp_path)
    for module in ("actors", "statecharts"):
        (tmp_path / f"{module}.py").write_text("raise SystemExit('imported a backend module')")
    output = run(sys.executable, "-W", "error", "first_turn.py", seatwarden.amqp_url, cwd=tmp_path)
    assert output.endswith(FIRST_TURN_OUTCOME)
