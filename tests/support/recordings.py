"""A realistic event stream for tests."""

from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

from typer.testing import CliRunner

from tests.support.cli import app


@cache
def demo_recording() -> bytes:
    """Return the file that `seatwarden demo --record` writes."""
    with TemporaryDirectory() as folder:
        file = Path(folder, "events.jsonl")
        result = CliRunner().invoke(app, ["demo", "--speed", "10000", "--record", str(file)])
        assert result.exit_code == 0, result.output
        return file.read_bytes()
