"""What fuzzing begins with: the messages of all bundled scenarios, and batches of them."""

from __future__ import annotations

from functools import cache
from pathlib import Path

from actors.policy import scenarios
from statecharts.base.time import from_seconds

SCENARIOS = Path(__file__).parents[3] / "statecharts" / "policies" / "scenarios"
IN_A_BATCH = 3


@cache
def messages(start: int = scenarios.START) -> list[bytes]:
    """Return each message of the bundled scenarios once; `start` is when each of them begins."""
    found: dict[bytes, None] = {}
    for file in sorted(SCENARIOS.glob("*.yaml")):
        _, cases = scenarios.load(file)
        for case in cases:
            for number, (seconds, name, data) in enumerate(case.events):
                stamp = start + from_seconds(seconds)
                # As the player of scenarios writes it, what was left out filled in.
                found[scenarios.encode_event(str(number), stamp, name, data)] = None  # noqa: SLF001
    return list(found)


def batches(of: list[bytes]) -> list[bytes]:
    """Return batches of such messages."""
    groups = (of[start : start + IN_A_BATCH] for start in range(0, len(of), IN_A_BATCH))
    return [b"[" + b",".join(group) + b"]" for group in groups]
