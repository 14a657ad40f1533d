"""Run the crash simulation and the random room for a range of seeds, or reproduce one seed."""

import argparse
import math
import sys
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor

from tests.simulation import plan, runner
from tests.simulation.random_room import verdicts


def main() -> int:
    """Run the simulation and return 1 if any seed fails."""
    parser = argparse.ArgumentParser(prog="python -m tests.simulation", description=__doc__)
    parser.add_argument("--seeds", type=int, default=10_000, help="number of seeds to run")
    parser.add_argument("--rooms", type=int, help="number of random rooms (default: seeds / 6)")
    parser.add_argument("--from", type=int, default=0, dest="first", help="first seed")
    parser.add_argument("--seed", type=int, help="run only this seed")
    parser.add_argument("--verbose", action="store_true", help="with --seed: print the full log")
    args = parser.parse_args()
    if args.seed is not None:
        return _run_seed(args.seed, verbose=args.verbose)
    rooms = math.ceil(args.seeds / 6) if args.rooms is None else args.rooms
    rooms_failed = _run_rooms(range(args.first, args.first + rooms))
    return _run_seeds(range(args.first, args.first + args.seeds)) or rooms_failed


def _run_rooms(seeds: range) -> int:
    failed = []
    with ProcessPoolExecutor() as pool:
        for seed, problems in zip(seeds, pool.map(verdicts.check_room, seeds), strict=True):
            for problem in problems:
                _print(f"room {seed} FAILED: {problem}")
            if problems:
                failed.append(seed)
                _print(f"  reproduce with: make sim SEEDS=0 ROOMS=1 FROM={seed}")
    _print(f"{len(seeds)} rooms, failed: {failed or 'none'}")
    return bool(failed)


def _run_seed(seed: int, *, verbose: bool) -> int:
    result = runner.run(plan.generate(seed), verbose=verbose)
    _print_failures(result)
    _print(f"seed {seed}: {result.steps} steps, digest {result.digest}, faults {result.faults}")
    return bool(result.failures)


def _run_seeds(seeds: range) -> int:
    started = time.monotonic()
    faults: Counter[str] = Counter()
    failed: list[int] = []
    steps = decisions = 0
    for done, result in enumerate(_run_in_parallel(seeds), 1):
        if done % 500 == 0:
            _print(f"{done} seeds after {time.monotonic() - started:.0f} s, failed: {len(failed)}")
        faults += result.faults
        steps += result.steps
        decisions += result.decisions
        if result.failures:
            failed.append(result.seed)
            _print_failures(result)
    summary = f"{len(seeds)} seeds, {steps} steps, {decisions} decisions published"
    _print(f"{summary}, {time.monotonic() - started:.0f} s")
    _print("faults: " + ", ".join(f"{kind} {count}" for kind, count in faults.most_common()))
    _print(f"failed: {failed or 'none'}")
    return bool(failed)


def _run_in_parallel(seeds: range) -> Iterator[runner.Result]:
    with ProcessPoolExecutor() as pool:
        yield from pool.map(runner.run_seed, seeds, chunksize=10)


def _print_failures(result: runner.Result) -> None:
    for failure in result.failures[:5]:
        _print(f"seed {result.seed} FAILED: {failure}")
    if result.failures:
        _print(f"  reproduce with: python -m tests.simulation --verbose --seed {result.seed}")


def _print(line: str) -> None:
    print(line, flush=True)  # noqa: T201


if __name__ == "__main__":
    sys.exit(main())
