"""The page for who embeds the kernel: its examples run, and what it promises is there."""

from __future__ import annotations

import doctest
from pathlib import Path

import statecharts

PAGE = Path(statecharts.__file__).parent / "README.md"


def test_the_examples_run_as_they_stand() -> None:
    result = doctest.testfile(str(PAGE), module_relative=False, encoding="utf-8")
    assert result.attempted > 15
    assert result.failed == 0


def test_what_is_public_is_named_in_order_and_nothing_else_is() -> None:
    assert sorted(statecharts.__all__) == statecharts.__all__
    assert all(hasattr(statecharts, name) for name in statecharts.__all__)
