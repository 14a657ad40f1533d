"""Where nothing comes for a while, nothing will come; in memory that is soon known."""

from __future__ import annotations

import pytest

from actors.admin import dead_letters
from actors.console.projections import audits, journals, layouts, search

QUIETS = (
    (audits, "QUIET"),
    (dead_letters, "PATIENCE_SECONDS"),
    (journals, "QUIET"),
    (layouts, "SOON"),
    (search, "QUIET"),
)
SHORTER = 10


@pytest.fixture(autouse=True)
def quiet(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Wait less where no broker is asked over a network."""
    if request.node.get_closest_marker("broker") is None:
        for module, name in QUIETS:
            monkeypatch.setattr(module, name, getattr(module, name) / SHORTER)
