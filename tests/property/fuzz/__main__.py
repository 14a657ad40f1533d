"""`python -m tests.property.fuzz decoder|loop`: any messages, for as long as you like.

By chance alone, or guided by what code they reach where atheris is installed (`pip install
atheris`).  What is found is written to a file, and can be played again.
"""

from __future__ import annotations

import argparse
import asyncio
import sys
import tempfile
import time
import traceback
from collections import Counter
from collections.abc import Callable
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from random import Random

from tests.property.fuzz import corpus, decoder
from tests.property.fuzz.loop import MOST_MESSAGES, PARTED_BY, Houses
from tests.property.fuzz.mutations import Mutator
from tests.support.workers import START

Target = Callable[[bytes], Counter[str]]
TELL_EVERY = 30.0
MAX_DECODE_SECONDS = 0.5
CHANGED = 0.6
"""Of the messages of one input for the loop, so many are worse than they were."""


def main() -> int:
    """Fuzz as the command line says; 1 if anything is found."""
    parser = argparse.ArgumentParser(prog="python -m tests.property.fuzz", description=__doc__)
    parser.add_argument("target", choices=["decoder", "loop"])
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--seed", type=int, default=None, help="to have the same inputs again")
    parser.add_argument("--engine", choices=["auto", "own", "atheris"], default="auto")
    parser.add_argument("--again", type=Path, help="play this file, which an earlier run has left")
    told = parser.parse_args()
    with asyncio.Runner() as runner:
        houses = Houses()
        target = _decode if told.target == "decoder" else partial(_play, runner, houses)
        try:
            if told.again is not None:
                print(target(told.again.read_bytes()))  # noqa: T201
                return 0
            engine = told.engine
            if engine == "auto":
                engine = "atheris" if find_spec("atheris") else "own"
            if engine == "atheris":
                from tests.property.fuzz.guided import fuzz  # noqa: PLC0415 - few have atheris

                return fuzz(told.target, target, inputs(told.target, Random(0)), told.minutes)
            seed = time.time_ns() if told.seed is None else told.seed
            return by_chance(told.target, target, told.minutes * 60, seed)
        finally:
            runner.run(houses.close())


def inputs(name: str, random: Random) -> Callable[[], bytes]:
    """Return what makes inputs for a target."""
    known = corpus.messages(START)
    every = known + corpus.batches(known)
    mutator = Mutator(random, every)
    if name == "decoder":
        return mutator.fresh

    def several() -> bytes:
        found = [
            mutator.fresh() if random.random() < CHANGED else random.choice(every)
            for _ in range(random.randint(1, MOST_MESSAGES))
        ]
        return PARTED_BY.join(one.replace(PARTED_BY, b" ") for one in found)

    return several


def by_chance(name: str, target: Target, seconds: float, seed: int) -> int:
    """Make inputs by chance until the time is over."""
    make, came, found = inputs(name, Random(seed)), Counter[str](), 0
    began = told = time.monotonic()
    executions = 0
    _say(f"{name}, by chance, seed {seed}")
    while (now := time.monotonic()) < began + seconds:
        body = make()
        executions += 1
        try:
            came += target(body)
        except Exception:  # noqa: BLE001 - whatever it is, it has been found
            found += 1
            _keep(name, body)
        if now > told + TELL_EVERY:
            told = now
            _say(f"{executions} executions, {found} faults found, {now - began:.0f} s")
    _say(f"{name}: {executions} executions, {found} faults found, {seconds:.0f} s, seed {seed}")
    _say(", ".join(f"{what} {count}" for what, count in came.most_common()))
    return bool(found)


def _decode(body: bytes) -> Counter[str]:
    """Check one message, and also report it if decoding is slow enough to stall a worker."""
    start = time.thread_time()
    result = decoder.check(body)
    if (elapsed := time.thread_time() - start) > MAX_DECODE_SECONDS:
        raise decoder.FoundError(f"{elapsed:.1f} s of CPU time for {len(body)} bytes")
    return Counter([result])


def _play(runner: asyncio.Runner, houses: Houses, body: bytes) -> Counter[str]:
    try:
        return runner.run(houses.play(body))
    except Exception:
        houses.forget()  # the next input has a house that nothing is wrong with
        raise


def _keep(name: str, body: bytes) -> None:
    with tempfile.NamedTemporaryFile(prefix=f"seatwarden-fuzz-{name}-", delete=False) as file:
        file.write(body)
    _say(f"FOUND, kept in {file.name}:\n{traceback.format_exc(limit=-6)}")


def _say(what: str) -> None:
    print(what, flush=True)  # noqa: T201


if __name__ == "__main__":
    sys.exit(main())
