"""The built client package, used by a backend whose module names clash with the service's."""

import shutil
import sys
from importlib.metadata import distributions
from pathlib import Path

from packaging.requirements import Requirement

from tests.conftest import Broker
from tests.support.clients import CLIENTS, EXAMPLE_OUTPUT, run
from tests.support.service import Service


def install_client(target: Path) -> None:
    run(
        sys.executable,
        "-m",
        "hatchling",
        "build",
        "-t",
        "wheel",
        "-d",
        target,
        cwd=CLIENTS / "python",
    )
    (wheel,) = target.glob("*.whl")
    shutil.unpack_archive(wheel, target, "zip")


def test_wheel_is_typed_and_has_few_dependencies(tmp_path: Path) -> None:
    install_client(tmp_path)
    (package,) = distributions(path=[str(tmp_path)])
    names = {Requirement(line).name for line in package.requires or ()}
    assert names == {"aio-pika", "aiormq", "pydantic"}
    assert (tmp_path / "seatwarden_client" / "py.typed").exists()


async def test_example_runs_beside_its_own_actors_module(tmp_path: Path, broker: Broker) -> None:
    install_client(tmp_path)
    shutil.copy(CLIENTS / "python" / "example.py", tmp_path)
    for module in ("actors", "statecharts"):
        (tmp_path / f"{module}.py").write_text("raise SystemExit('imported a backend module')")
    async with Service(broker.url) as service:
        await service.wait_for("ready")
        output = run(sys.executable, "-W", "error", "example.py", broker.url, cwd=tmp_path)
    assert output == EXAMPLE_OUTPUT
