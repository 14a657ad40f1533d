"""`python -m tests.unit.contract.release VERSION`: keep what a release takes, for all later ones.

To be run once, when a version is released.  `releases/VERSION` then has its schemas, and in
`messages.jsonl` messages that its decoder took: the examples, odd ones, those at the bounds, and
one of each shape in the scenarios.  No later version may refuse them (`test_evolution`), so a
folder that is there is never changed.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest.mock import patch

import statecharts
from actors.contract import examples, files
from actors.contract.messages import NAMES
from actors.policy import scenarios
from actors.shard.shard import Shard
from statecharts.messages.events import Event, decode
from tests.unit.contract.test_inputs import right
from tests.unit.contract.validating import refusal_of

RELEASES = Path(__file__).parent / "releases"
MESSAGES = "messages.jsonl"
SCENARIOS = Path(statecharts.__file__).parent / "policies" / "scenarios"
TOLD_APART = {"format", "kind", "by", "reason", "sole", "connected"}
"""Fields of which each value is a shape of its own."""


def keep(folder: Path) -> int:
    """Write all into a new folder; returns the number of messages."""
    folder.mkdir(parents=True)
    for name in NAMES:
        file = files.file_of(name)
        (folder / file).write_bytes(files.read(file))
    kept: dict[str, bytes] = {}
    for body in _of_scenarios():
        if refusal_of(body) is None:
            kept.setdefault(_shape(json.loads(body)), body)
    events = [*examples.STORY, *right(), examples.BATCH]
    lines = [*(json.dumps(event).encode() for event in events), *kept.values()]
    (folder / MESSAGES).write_bytes(b"".join(line + b"\n" for line in lines))
    return len(lines)


def _of_scenarios() -> Iterator[bytes]:
    """Yield what the scenarios' senders say, as bytes."""
    heard: list[bytes] = []

    def hear(body: bytes) -> Event:
        heard.append(body)
        return decode(body)

    with patch.object(scenarios, "decode", hear):
        for file in sorted(SCENARIOS.glob("*.yaml")):
            known, cases = scenarios.load(file)
            for case in cases:
                list(scenarios.played(case, Shard(known)))
    yield from heard


def _shape(value: Any, name: str = "") -> str:
    """Write which fields there are, and of what type."""
    if isinstance(value, dict):
        inner = (f"{key}:{_shape(one, key)}" for key, one in sorted(value.items()))
        return f"{{{','.join(inner)}}}"
    if isinstance(value, list):
        return f"[{','.join(sorted({_shape(one) for one in value}))}]"
    return str(value) if name in TOLD_APART | {"type"} else type(value).__name__


def main() -> None:
    """Keep a release, by the name that is given."""
    [version] = sys.argv[1:]
    count = keep(RELEASES / version)
    sys.stdout.write(f"{count} messages and {len(NAMES)} schemas kept\n")


if __name__ == "__main__":
    main()
