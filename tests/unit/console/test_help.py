"""The page Help: the runbook whole, with an anchor for whatever an alert or a problem names."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
import yaml

from actors.console import runbook
from actors.console.answers import Fault
from actors.console.pages import WEB
from actors.console.projections.problems import Kind, problem
from tests.support.workers import a_house
from tests.unit.console.asking import TOKEN, shown

ALERTS = Path(__file__).parents[3] / "deploy" / "prometheus" / "alerts.yaml"


def whole_page() -> str:
    return runbook.page((WEB / "help.html").read_text("utf-8"))


def ids() -> list[str]:
    return re.findall(r'\bid="([^"]+)"', whole_page())


def test_each_problem_and_each_alert_leads_to_a_section_that_is_there() -> None:
    named = {problem(kind, "text")["runbook"] for kind in Kind if kind is not Kind.READING}
    for group in yaml.safe_load(ALERTS.read_text("utf-8"))["groups"]:
        named |= {rule["annotations"]["runbook"] for rule in group["rules"] if "alert" in rule}
    assert len(named) > 10
    assert {one.partition("#")[2] for one in named} <= set(ids())


def test_each_link_within_leads_somewhere_and_none_leads_to_a_file() -> None:
    page = whole_page()
    article = page.partition('<article class="runbook">')[2].partition("</article>")[0]
    targets = re.findall(r'href="([^"]*)"', article)
    assert targets
    for target in targets:
        assert target.startswith("https://") or target[1:] in ids(), target
    assert len(ids()) == len(set(ids()))


def test_each_alert_is_listed_first() -> None:
    alerts = runbook.alerts_in(runbook.source())
    assert {"NobodyWorks", "DiskFilling"} <= set(alerts)
    listed = whole_page().partition('<ul class="alerts">')[2].partition("</ul>")[0]
    assert re.findall(r">(\w+)</a>", listed) == alerts


def test_no_line_of_the_runbook_is_lost() -> None:
    """Each word of the text stands on the page, but for the marks of Markdown."""
    marks = re.compile(r"\]\([^)]*\)|^#+ |[`*\[\]|]|^ *\d+\. |---", re.MULTILINE)
    text = marks.sub(" ", runbook.source())
    page = re.sub(r"<[^>]+>", " ", runbook.rendered(runbook.source()))
    for entity, letter in (("&lt;", "<"), ("&gt;", ">"), ("&quot;", '"'), ("&amp;", "&")):
        page = page.replace(entity, letter)
    lost = set(re.findall(r"\w{3,}", text)) - set(re.findall(r"\w{3,}", page))
    assert lost <= {"Running"}, "the title is the page's own"


def test_what_looks_like_markup_stays_text() -> None:
    told = runbook.rendered("# T\n\n<script>a</script> [x](javascript:y) <img src=x>\n\n## <b>\n")
    assert "<script" not in told
    assert "<img" not in told
    assert "href" not in told
    assert re.search(r'<h2 id="b" tabindex="-1">&lt;b&gt;</h2>', told)


def test_tables_have_no_styles_and_what_is_wide_scrolls() -> None:
    told = runbook.rendered("# T\n\n| a |\n| --: |\n| b |\n\n```\nlong\n```\n")
    assert "style" not in told
    assert '<div class="scrolls" tabindex="0"><table>' in told
    assert '<pre class="body" tabindex="0">' in told


def test_an_installation_without_the_text_says_where_it_is(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    for name in ("PACKED", "IN_CHECKOUT"):
        monkeypatch.setattr(runbook, name, tmp_path / "none.md")
    with pytest.raises(Fault, match="no runbook") as raised:
        runbook.source()
    assert (raised.value.status, "deploy/README.md" in raised.value.do) == (404, True)


async def test_it_is_shown_to_who_may_look() -> None:
    async with a_house() as house, shown(house, token=TOKEN, web=WEB) as page:
        away = await page.browser.get("/help")
        assert (away.status, away.headers["location"]) == (303, "/sign-in?next=%2Fhelp")
        answer = await page.browser.get("/help", authorization=f"Bearer {TOKEN}")
        assert answer.headers["content-type"] == "text/html; charset=utf-8"
        assert answer.body.decode() == whole_page()
