"""Citations of the published policy, which the chart's reasons begin with: for whom they are true.

`I.ii.B`, `D7` or `reading 1` are places of adda52's text and of how it is read here.  A turn under
another policy takes the same lines of the table, whose reasons hold without them.
"""

from __future__ import annotations

import re

from actors import policy as policies

_ONE = r"(?:I(?:\.[ivx]+)?(?:\.[A-Z])?|[A-Z]\d+[a-z]?|reading \d+|ours)"
_CITATION = re.compile(rf"{_ONE}(?:, {_ONE})*: ")


def has_text(policy: str) -> bool:
    """Say whether the published text, and our reading of it, are those of a policy."""
    return policy == policies.DEFAULT


def reason(why: str, policy: str) -> str:
    """Return a line's reason as it can be told of a turn under a policy.

    >>> reason("I.ii.B, D7: still away when the grace is over", "adda52")
    'I.ii.B, D7: still away when the grace is over'
    >>> reason("I.ii.B, D7: still away when the grace is over", "house")
    'still away when the grace is over'
    """
    if has_text(policy):
        return why
    cited = _CITATION.match(why)
    return why[cited.end() :] if cited else why
