"""The readiness file, for probes that cannot use HTTP."""

from pathlib import Path

from actors.cli.run import ReadyFile
from actors.worker.telemetry.logs import create_logger
from tests.conftest import Broker
from tests.support.service import Service


async def test_the_file_exists_while_the_worker_is_ready(broker: Broker, tmp_path: Path) -> None:
    file = tmp_path / "ready"
    file.write_text("stale")
    async with Service(broker.url, {"SEATWARDEN_READY_FILE": str(file)}) as service:
        await service.wait_for("ready")
        assert file.read_text() == "", "a stale file must be removed at start-up"
        assert await service.stop() == 0
        assert not file.exists()


def test_the_file_is_absent_until_the_flag_is_set(tmp_path: Path) -> None:
    file = tmp_path / "ready"
    file.touch()
    ready = ReadyFile(file, create_logger("json", "error"))
    assert not file.exists()
    ready.set()
    assert file.exists()
