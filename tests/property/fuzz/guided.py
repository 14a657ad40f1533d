"""Fuzzing that is guided by what code an input reaches, with atheris (libFuzzer)."""

from __future__ import annotations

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
LONGEST = 1 << 17
PACKAGES = ("statecharts", "actors.worker", "actors.shard")


def fuzz(
    name: str, target: Callable[[bytes], Counter[str]], make: Callable[[], bytes], minutes: float
) -> int:
    """Fuzz for so long; 1 if anything is found.  libFuzzer tells how far it is, and ends us."""
    known = corpus.messages(START)
    mutator = Mutator(Random(1), known + corpus.batches(known))

    def one(data: bytes) -> None:
        target(data)

    def changed(data: bytes, most: int, seed: int) -> bytes:
        random = Random(seed)
        if random.random() < 0.3:
            return bytes(atheris.Mutate(data, most))
        return mutator.changed(data)[:most]

    _instrument()
    with tempfile.TemporaryDirectory(prefix=f"seatwarden-fuzz-{name}-") as folder:
        for number in range(SEEDS):
            (Path(folder) / f"{number}").write_bytes(make())
        flags = [f"-max_total_time={round(minutes * 60)}", f"-max_len={LONGEST}", "-timeout=20",
                 f"-artifact_prefix={tempfile.gettempdir()}/seatwarden-fuzz-{name}-"]  # fmt: skip
        child = os.fork()
        if not child:  # it ends the process that it runs in
            atheris.Setup([sys.argv[0], *flags, folder], one, custom_mutator=changed)
            atheris.Fuzz()
        _, status = os.waitpid(child, 0)
    return int(status != 0)


def _instrument() -> None:
    """Have what is fuzzed tell which of its lines are reached."""
    for package in PACKAGES:
        found = importlib.import_module(package)
        for module in pkgutil.walk_packages(found.__path__, f"{package}."):
            loaded = importlib.import_module(module.name)
            for thing in vars(loaded).values():
                if getattr(thing, "__module__", None) != module.name:
                    continue
                if isinstance(thing, type):
                    for inner in vars(thing).values():
                        if callable(inner) and hasattr(inner, "__code__"):
                            atheris.instrument_func(inner)
                elif hasattr(thing, "__code__"):
                    atheris.instrument_func(thing)
