"""The seed corpus: the messages of all bundled scenarios, singly and in batches."""

from functools import cache
from pathlib import Path

from actors.policy import scenarios
from statecharts.base.time import from_seconds

SCENARIOS = Path(__file__).parents[3] / "statecharts" / "policies" / "scenarios"
BATCH_SIZE = 3


@cache
def messages(start: int = scenarios.START) -> list[bytes]:
    """Return the distinct messages of the bundled scenarios, with each scenario at time `start`."""
    unique: dict[bytes, None] = {}
    for file in sorted(SCENARIOS.glob("*.yaml")):
        _, cases = scenarios.load(file)
        for case in cases:
            for number, (seconds, name, data) in enumerate(case.events):
                timestamp = start + from_seconds(seconds)
                # This fills in the fields that the scenario omits.
                unique[scenarios.encode_event(str(number), timestamp, name, data)] = None
    return list(unique)


def batches(bodies: list[bytes]) -> list[bytes]:
    """Group messages into batches."""
    groups = (bodies[start : start + BATCH_SIZE] for start in range(0, len(bodies), BATCH_SIZE))
    return [b"[" + b",".join(group) + b"]" for group in groups]
