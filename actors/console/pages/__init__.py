"""The console's HTML pages, which are put together from the files in this directory.

Each page has a file with its own content. `frame.html` adds the navigation and the notices, and
`document.html` adds the head. Nothing from a request or a record is inserted here: a page's script
fetches its data from the API.
"""

from functools import cache
from pathlib import Path
from string import Template
from typing import NamedTuple


class _Page(NamedTuple):
    title: str
    has_diagram: bool = False
    has_status: bool = True
    has_frame: bool = True


_PAGES = {
    "overview": _Page("Overview"),
    "chart": _Page("Statechart", has_diagram=True),
    "turn": _Page("Turns", has_diagram=True),
    "report": _Page("Report"),
    "simulator": _Page("Simulator", has_diagram=True, has_status=False),
    "dead-letters": _Page("Dead letters"),
    "not-found": _Page("Page not found", has_status=False),
    "sign-in": _Page("Sign in", has_frame=False),
}
_STATUS = '  <p id="status" class="chip">Connecting…</p>\n'


@cache
def render(name: str) -> str:
    """Return a page's HTML, given the name of its file and its script."""
    page = _PAGES[name]
    body = _fill(name, period=_fill("period"))
    if page.has_frame:
        body = _fill("frame", content=body, status=_STATUS if page.has_status else "")
        # The first link to the page is the one in the navigation.
        link = f'<a href="/{name}"'
        body = body.replace(link, f'{link} aria-current="page"', 1)

    stylesheets = ["console", "diagram"] if page.has_diagram else ["console"]
    links = [f'  <link rel="stylesheet" href="/static/{each}.css">' for each in stylesheets]
    return _fill("document", title=page.title, stylesheets="\n".join(links), name=name, body=body)


def _fill(file: str, **values: str) -> str:
    text = Path(__file__).with_name(f"{file}.html").read_text("utf-8")
    return Template(text).substitute(values)
