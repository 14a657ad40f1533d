"""The documents: what they link to is there, and what the code says of them, too."""

from __future__ import annotations

import re
from itertools import chain
from pathlib import Path

import pytest

from actors.cli.console import ConsoleSettings
from actors.cli.settings import PREFIX, Settings

ROOT = Path(__file__).parents[2]
FOLDERS = ("actors", "deploy", "statecharts", "tests")
DOCUMENTS = sorted(
    one
    for one in chain(ROOT.glob("*.md"), *((ROOT / folder).rglob("*.md") for folder in FOLDERS))
    if "node_modules" not in one.parts
)
LINK = re.compile(r"\]\(([^)\s]+)\)")
HEADING = re.compile(r"^#+ (.+)$", re.MULTILINE)
CODE = re.compile(r"^```.*?^```", re.MULTILINE | re.DOTALL)
NAMED = re.compile(r'\(([\w/]+\.md), "([^"]+)"\)')
"""How a comment names a document and its section."""


def anchors(document: Path) -> set[str]:
    """Return the anchors of a document's headings, as they are shown to readers."""
    headings = HEADING.findall(CODE.sub("", document.read_text("utf-8")))
    words = (re.sub(r"[^\w\s-]", "", heading.lower()) for heading in headings)
    return {re.sub(r"\s", "-", one.strip()) for one in words}


def broken(document: Path) -> list[str]:
    """Return the links of a document that lead nowhere."""
    found = []
    for link in LINK.findall(CODE.sub("", document.read_text("utf-8"))):
        if "://" in link:
            continue
        path, _, anchor = link.partition("#")
        target = (document.parent / path) if path else document
        if not target.exists() or (anchor and anchor not in anchors(target)):
            found.append(link)
    return found


@pytest.mark.parametrize("document", DOCUMENTS, ids=lambda one: str(one.relative_to(ROOT)))
def test_what_a_document_links_to_is_there(document: Path) -> None:
    assert broken(document) == []


def test_a_link_that_leads_nowhere_is_found(tmp_path: Path) -> None:
    (tmp_path / "other.md").write_text("# `Why`, and how\n\n```\n# none\n```\n")
    page = tmp_path / "page.md"
    page.write_text(
        "# Page\n[a](other.md#why-and-how) [b](#page) [c](https://example.org/#x)\n"
        "[d](gone.md) [e](other.md#none) [f](#gone)\n"
    )
    assert broken(page) == ["gone.md", "other.md#none", "#gone"]


def test_sections_that_comments_name_are_there() -> None:
    named = {
        (document, section)
        for folder in FOLDERS
        for module in (ROOT / folder).rglob("*.py")
        for document, section in NAMED.findall(module.read_text("utf-8"))
    }
    assert named
    for document, section in named:
        assert section in HEADING.findall((ROOT / document).read_text("utf-8")), document


def test_every_setting_is_documented_and_nothing_else_is() -> None:
    told = re.findall(
        r"^\| `(\w+)` \|", (ROOT / "deploy/settings.md").read_text("utf-8"), re.MULTILINE
    )
    names = Settings.model_fields | ConsoleSettings.model_fields
    assert sorted(told) == sorted(f"{PREFIX}{name.upper()}" for name in names)
