"""Coverage-guided fuzzing with atheris (libFuzzer)."""

import importlib
import os
import pkgutil
import sys
import tempfile
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from random import Random

import atheris

from tests.property.fuzz import corpus
from tests.property.fuzz.mutations import Mutator
from tests.support.workers import START

SEEDS = 150
MAX_INPUT_BYTES = 1 << 17
PACKAGES = ("statecharts", "actors.worker", "actors.shard")


def fuzz(
    name: str,
    target: Callable[[bytes], Counter[str]],
    generate: Callable[[], bytes],
    minutes: float,
) -> int:
    """Fuzz a target for a number of minutes. Return 1 if any input failed."""
    messages = corpus.messages(START)
    mutator = Mutator(Random(1), messages + corpus.batches(messages))

    def run_input(data: bytes) -> None:
        target(data)

    def mutate(data: bytes, max_size: int, seed: int) -> bytes:
        random = Random(seed)
        if random.random() < 0.3:
            return bytes(atheris.Mutate(data, max_size))
        return mutator.mutate(data)[:max_size]

    _instrument()
    with tempfile.TemporaryDirectory(prefix=f"seatwarden-fuzz-{name}-") as folder:
        for number in range(SEEDS):
            (Path(folder) / f"{number}").write_bytes(generate())
        flags = [
            f"-max_total_time={round(minutes * 60)}",
            f"-max_len={MAX_INPUT_BYTES}",
            "-timeout=20",
            f"-artifact_prefix={tempfile.gettempdir()}/seatwarden-fuzz-{name}-",
        ]
        child = os.fork()
        if not child:  # libFuzzer exits the process when it finishes
            atheris.Setup([sys.argv[0], *flags, folder], run_input, custom_mutator=mutate)
            atheris.Fuzz()
        _, status = os.waitpid(child, 0)
    return int(status != 0)


def _instrument() -> None:
    """Add coverage instrumentation to every function in `PACKAGES`."""
    for package in PACKAGES:
        root = importlib.import_module(package)
        for module in pkgutil.walk_packages(root.__path__, f"{package}."):
            loaded = importlib.import_module(module.name)
            for member in vars(loaded).values():
                if getattr(member, "__module__", None) != module.name:
                    continue
                if isinstance(member, type):
                    for method in vars(member).values():
                        if callable(method) and hasattr(method, "__code__"):
                            atheris.instrument_func(method)
                elif hasattr(member, "__code__"):
                    atheris.instrument_func(member)
