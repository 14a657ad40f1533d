"""The turns that the README and the support guide show. `make readme` plays them."""

import json
import re
from io import StringIO
from pathlib import Path
from typing import Any

from rich.console import Console

from tests.support.stories import print_turns

ROOT = Path(__file__).parents[2]
ORDINARY = Path(__file__).with_name("ordinary_turn.json")
DISPUTED = Path(__file__).with_name("disputed_turn.json")
"""Each turn's timeline, as `explain --json` returned it."""
_BLOCK = re.compile(r"\$ seatwarden explain .*?```", re.DOTALL)
_WIDTH = 100


def search_arguments(minute: str) -> list[str]:
    """Return the options of `explain` that find the turn, given the RFC 3339 minute of its fold."""
    return ["--player", "p9", "--since", f"{minute}:00Z"]


def _explain(path: Path) -> str:
    """Return the command that finds a recorded turn, followed by its output."""
    record: Any = json.loads(path.read_text("utf-8"))
    [decision] = (entry for entry in record["data"]["entries"] if entry["kind"] == "decision")
    command = " ".join(["$ seatwarden explain", *search_arguments(decision["deadline"][:16])])
    output = StringIO()
    console = Console(file=output, force_terminal=True, color_system=None, width=_WIDTH, height=25)
    print_turns([record], console)
    return f"{command}\n{output.getvalue()}"


def render_documents() -> dict[Path, str]:
    """Return each document's text, with its example replaced by the output for its turn."""
    answer, _, timeline = _explain(ORDINARY).split("\n\n")
    command, outcome, *_ = answer.splitlines()
    headings, *_ = timeline.splitlines()
    rows = timeline[timeline.rindex("\n", 0, timeline.index("Player disconnected")) + 1 :]
    examples = {
        ROOT / "README.md": f"{command}\n{outcome}\n...\n{headings}\n...\n{rows}",
        ROOT / "deploy/docs/explain.md": _explain(DISPUTED),
    }
    return {
        path: _BLOCK.sub(f"{example}```", path.read_text("utf-8"), count=1)
        for path, example in examples.items()
    }
