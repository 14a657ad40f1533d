"""Fuzz the message decoder (`decoder`) or a complete worker (`loop`).

Fuzzing is coverage-guided if atheris is installed, and random otherwise. A failing input is saved
to a file for `--replay`.
"""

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
from tests.property.fuzz.loop import MAX_MESSAGES, SEPARATOR, WorkerTarget
from tests.property.fuzz.mutations import Mutator
from tests.support.workers import START

Target = Callable[[bytes], Counter[str]]
REPORT_SECONDS = 30.0
MAX_DECODE_SECONDS = 0.5
MUTATION_RATE = 0.6
"""The fraction of the messages sent to the worker that are mutated."""


def main() -> int:
    """Run the fuzzer. Return 1 if any input failed."""
    parser = argparse.ArgumentParser(prog="python -m tests.property.fuzz", description=__doc__)
    parser.add_argument("target", choices=["decoder", "loop"])
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--seed", type=int, default=None, help="random seed, to repeat a run")
    parser.add_argument("--engine", choices=["auto", "random", "atheris"], default="auto")
    parser.add_argument("--replay", type=Path, help="run an input saved by an earlier run")
    arguments = parser.parse_args()
    with asyncio.Runner() as runner:
        worker_target = WorkerTarget()
        target = (
            _decode
            if arguments.target == "decoder"
            else partial(_run_worker, runner, worker_target)
        )
        try:
            if arguments.replay is not None:
                print(target(arguments.replay.read_bytes()))  # noqa: T201
                return 0
            engine = arguments.engine
            if engine == "auto":
                engine = "atheris" if find_spec("atheris") else "random"
            if engine == "atheris":
                from tests.property.fuzz.guided import fuzz  # noqa: PLC0415 - optional dependency

                return fuzz(
                    arguments.target,
                    target,
                    input_generator(arguments.target, Random(0)),
                    arguments.minutes,
                )
            seed = time.time_ns() if arguments.seed is None else arguments.seed
            return fuzz_randomly(arguments.target, target, arguments.minutes * 60, seed)
        finally:
            runner.run(worker_target.close())


def input_generator(name: str, random: Random) -> Callable[[], bytes]:
    """Return a function that generates inputs for a target."""
    messages = corpus.messages(START)
    seeds = messages + corpus.batches(messages)
    mutator = Mutator(random, seeds)
    if name == "decoder":
        return mutator.generate

    def generate_sequence() -> bytes:
        bodies = [
            mutator.generate() if random.random() < MUTATION_RATE else random.choice(seeds)
            for _ in range(random.randint(1, MAX_MESSAGES))
        ]
        return SEPARATOR.join(body.replace(SEPARATOR, b" ") for body in bodies)

    return generate_sequence


def fuzz_randomly(name: str, target: Target, seconds: float, seed: int) -> int:
    """Run random inputs for a number of seconds. Return 1 if any failed."""
    generate, results, failures = input_generator(name, Random(seed)), Counter[str](), 0
    started_at = reported_at = time.monotonic()
    executions = 0
    _report(f"{name}, random mutation, seed {seed}")
    while (now := time.monotonic()) < started_at + seconds:
        body = generate()
        executions += 1
        try:
            results += target(body)
        except Exception:  # noqa: BLE001 - any exception is a finding
            failures += 1
            _save_failure(name, body)
        if now > reported_at + REPORT_SECONDS:
            reported_at = now
            _report(f"{executions} executions, {failures} failures, {now - started_at:.0f} s")
    _report(f"{name}: {executions} executions, {failures} failures, {seconds:.0f} s, seed {seed}")
    _report(", ".join(f"{result} {count}" for result, count in results.most_common()))
    return bool(failures)


def _decode(body: bytes) -> Counter[str]:
    """Check one message, and also report it if decoding is slow enough to stall a worker."""
    start = time.thread_time()
    result = decoder.check(body)
    if (elapsed := time.thread_time() - start) > MAX_DECODE_SECONDS:
        raise decoder.FuzzError(f"{elapsed:.1f} s of CPU time for {len(body)} bytes")
    return Counter([result])


def _run_worker(runner: asyncio.Runner, worker_target: WorkerTarget, body: bytes) -> Counter[str]:
    try:
        return runner.run(worker_target.run(body))
    except Exception:
        worker_target.reset()  # give the next input a new worker
        raise


def _save_failure(name: str, body: bytes) -> None:
    with tempfile.NamedTemporaryFile(prefix=f"seatwarden-fuzz-{name}-", delete=False) as file:
        file.write(body)
    _report(f"Failing input saved in {file.name}:\n{traceback.format_exc(limit=-6)}")


def _report(text: str) -> None:
    print(text, flush=True)  # noqa: T201


if __name__ == "__main__":
    sys.exit(main())
