"""Links and references to the documentation are valid, and every setting is documented."""

import inspect
import re
from itertools import chain
from pathlib import Path

import pytest

import seatwarden_client
from seatwarden_client import sync
from statecharts.messages.errors import RefusalCode
from statecharts.policies.rules import Action
from tests.docs import client, commands, messages
from tests.docs.settings import render_reference

ROOT = Path(__file__).parents[2]
FOLDERS = ("actors", "deploy", "statecharts", "tests")
DOCUMENTS = sorted(
    path
    for path in chain(ROOT.glob("*.md"), *((ROOT / folder).rglob("*.md") for folder in FOLDERS))
    if "node_modules" not in path.parts
)
LINK = re.compile(r"\]\(([^)\s]+)\)")
HEADING = re.compile(r"^#+ (.+)$", re.MULTILINE)
CODE = re.compile(r"^```.*?^```", re.MULTILINE | re.DOTALL)
SECTION_REFERENCE = re.compile(r'\(([\w/]+\.md), "([^"]+)"\)')
"""A reference from a code comment to a document and one of its headings."""


def anchors(document: Path) -> set[str]:
    """Return the anchors that GitHub generates for a document's headings."""
    headings = HEADING.findall(CODE.sub("", document.read_text("utf-8")))
    titles = (re.sub(r"[^\w\s-]", "", heading.lower()) for heading in headings)
    return {re.sub(r"\s", "-", title.strip()) for title in titles}


def broken_links(document: Path) -> list[str]:
    """Return the relative links whose file or anchor does not exist."""
    broken = []
    for link in LINK.findall(CODE.sub("", document.read_text("utf-8"))):
        if "://" in link:
            continue
        path, _, anchor = link.partition("#")
        target = (document.parent / path) if path else document
        if not target.exists() or (anchor and anchor not in anchors(target)):
            broken.append(link)
    return broken


@pytest.mark.parametrize("document", DOCUMENTS, ids=lambda path: str(path.relative_to(ROOT)))
def test_links_are_valid(document: Path) -> None:
    assert broken_links(document) == []


def test_broken_links_are_detected(tmp_path: Path) -> None:
    (tmp_path / "other.md").write_text("# `Why`, and how\n\n```\n# none\n```\n")
    page = tmp_path / "page.md"
    page.write_text(
        "# Page\n[a](other.md#why-and-how) [b](#page) [c](https://example.org/#x)\n"
        "[d](gone.md) [e](other.md#none) [f](#gone)\n"
    )
    assert broken_links(page) == ["gone.md", "other.md#none", "#gone"]


def test_sections_cited_in_comments_exist() -> None:
    references = {
        (document, section)
        for folder in FOLDERS
        for module in (ROOT / folder).rglob("*.py")
        for document, section in SECTION_REFERENCE.findall(module.read_text("utf-8"))
    }
    assert references
    for document, section in references:
        assert section in HEADING.findall((ROOT / document).read_text("utf-8")), document


def test_references_in_deployment_files_exist() -> None:
    files = [
        path for path in (ROOT / "deploy").glob("*/*") if path.is_file() and path.suffix != ".png"
    ]
    text = "".join(path.read_text("utf-8") for path in [*files, ROOT / "deploy/compose.yaml"])
    references = re.findall(r'"([^"\n]+)" in (deploy/[\w/]+\.md)', text)
    assert references
    for section, document in references:
        assert section in HEADING.findall((ROOT / document).read_text("utf-8")), document


def test_settings_reference_is_current() -> None:
    assert (ROOT / "deploy/docs/settings.md").read_text("utf-8") == render_reference(), (
        "make schemas"
    )


def test_command_reference_is_current():
    page = (ROOT / "deploy/docs/commands.md").read_text("utf-8")
    assert page == commands.render_reference(), "make schemas"


def test_message_reference_is_current():
    page = (ROOT / "deploy/docs/messages.md").read_text("utf-8")
    assert page == messages.render_reference(), "make schemas"


def test_client_reference_is_current() -> None:
    page = (ROOT / "deploy/clients/python/reference.md").read_text("utf-8")
    assert page == client.render_reference(), "make schemas"


def test_client_reference_has_every_public_class_and_method() -> None:
    page = (ROOT / "deploy/clients/python/reference.md").read_text("utf-8")
    sections = dict(re.findall(r"^### (\S+)\n(.*?)(?=^##|\Z)", page, re.MULTILINE | re.DOTALL))
    classes = {name: getattr(seatwarden_client, name) for name in seatwarden_client.__all__}
    for name in ("Engine", "Turn", "Gateway", "Session"):
        classes[f"sync.{name}"] = getattr(sync, name)
    assert sections.keys() >= classes.keys()

    for title, cls in classes.items():
        text = sections[title] + "".join(sections.get(base.__name__, "") for base in cls.__mro__)
        for name, member in inspect.getmembers_static(cls):
            function = member.fget if isinstance(member, property) else member
            if inspect.isfunction(function) and function.__module__.startswith("seatwarden_"):
                assert name.startswith("_") or f".{name}" in text, (title, name)


def test_every_refusal_code_is_documented() -> None:
    protocol = (ROOT / "deploy/docs/protocol.md").read_text("utf-8")
    assert [code for code in RefusalCode if f"`{code}`" not in protocol] == []


@pytest.mark.parametrize("name", ["game-features.md", "protocol.md"])
def test_client_guides_list_every_action(name: str) -> None:
    text = (ROOT / "deploy/docs" / name).read_text()
    [table] = re.findall(r"action` \| What .*?\n\n", text, re.DOTALL)
    first_column = "".join(re.findall(r"^\|[^|]*", table, re.MULTILINE))
    assert set(re.findall(r"`(\w+)`", first_column)) == set(Action)
