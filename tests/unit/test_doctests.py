"""Run the examples in docstrings."""

import doctest
import importlib
import linecache
import pkgutil

import pytest

import actors
import statecharts

MODULES = [
    module.name
    for package in (actors, statecharts)
    for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}.")
]


@pytest.mark.parametrize("name", MODULES)
def test_docstring_examples(name: str) -> None:
    linecache.clearcache()  # For each docstring, doctest would check every cached file on disk.
    assert doctest.testmod(importlib.import_module(name)).failed == 0
