"""Many right backends, looked at again and again: `python -m tests.unit.contract.conformance.casino 0 500`."""

from __future__ import annotations

import sys

from tests.unit.contract.conformance.casino.house import House

LOOKS, APART = 6, 100
"""How often, and seconds between."""


def main() -> int:
    """Try the seeds from the first to the last; returns how many were accused of something."""
    first, last = map(int, sys.argv[1:3])
    accused = 0
    for seed in range(first, last):
        for listens in (0, 47 + seed % 60):
            house, told = House(seed, listens=listens), set()
            for _ in range(LOOKS):
                house.world.run(APART)
                told |= {f"{one.rule} {one.source}: {one.examples[0]}" for one in house.findings()}
            accused += bool(told)
            for one in sorted(told):
                print(f"seed {seed}, begun after {listens} s: {one}", flush=True)  # noqa: T201
    print(f"{accused} of {2 * (last - first)} were accused")  # noqa: T201
    return accused


if __name__ == "__main__":
    sys.exit(main() > 0)
