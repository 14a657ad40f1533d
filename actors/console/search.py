"""Divide the text of a search into ids, which may themselves contain spaces."""

import re
from collections.abc import Iterator
from itertools import combinations

MAX_IDS = 4
"""A turn has a table id, a hand id, a turn id and a player id."""
MAX_WORDS = 12
"""A longer text is tried only as one id, because the ways to divide it grow quickly."""


def list_divisions(text: str) -> Iterator[tuple[str, ...]]:
    """Yield each way to read consecutive words as one id, the way with the most ids first.

    >>> list(list_divisions("Big Joe t1"))
    [('Big', 'Joe', 't1'), ('Big', 'Joe t1'), ('Big Joe', 't1'), ('Big Joe t1',)]
    """
    text = text.strip()
    gaps = [match.span() for match in re.finditer(r"\s+", text)]
    if len(gaps) >= MAX_WORDS:
        gaps = []
    for count in reversed(range(MAX_IDS)):
        for cuts in combinations(gaps, count):
            starts = [0, *(end for _, end in cuts)]
            ends = [*(start for start, _ in cuts), len(text)]
            yield tuple(text[start:end] for start, end in zip(starts, ends, strict=True))
