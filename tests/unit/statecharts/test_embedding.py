"""The public API of `statecharts` and the examples in its README."""

from __future__ import annotations

import doctest
from pathlib import Path

import statecharts

README = Path(statecharts.__file__).parent / "README.md"


def test_readme_examples() -> None:
    result = doctest.testfile(str(README), module_relative=False, encoding="utf-8")
    assert result.attempted > 15
    assert result.failed == 0


def test_exports_exist_and_are_sorted() -> None:
    assert sorted(statecharts.__all__) == statecharts.__all__
    assert all(hasattr(statecharts, name) for name in statecharts.__all__)
