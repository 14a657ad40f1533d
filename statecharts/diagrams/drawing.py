"""Write a graph as Graphviz DOT or as Mermaid. Those tools compute the layout."""

import re
import textwrap
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from html import escape

from statecharts.base.states import State
from statecharts.chart import GRACE_VARIANTS, MAIN_PATH
from statecharts.diagrams.graph import ANY_STATE, TURN_END, Change, Edge, Graph, Node

# The console's diagram.css maps these colours to its dark theme.
_TEXT = "#1f2933"
_MUTED = "#5c6770"
_ACCENT = "#0b57a4"
_FILL = "#f4f6f8"
_CHANGE_COLORS = {Change.ADDED: "#0b6e4f", Change.REMOVED: "#b3261e", Change.RETIMED: "#a15c00"}

_EDGE_COLUMNS = 20
_COLUMNS_PER_LABEL = 7
"""An arrow with many labels gets longer lines, to limit its height."""
_NODE_COLUMNS = 28
_MAIN_PATH_IDS = frozenset(entry.id for entry in (*MAIN_PATH, *GRACE_VARIANTS))
_STATE_ORDER = {state.value: index for index, state in enumerate(State)}
_SPACER = '<tr><td height="4"></td></tr>'
_NOTATION = (
    "Labels: event [guard] / action. A comma means AND. Thick arrows are the main path. "
    "Events that do not change the state are not shown."
)
_EXCEPTIONS = "Dashed arrows apply only after an outage or a delayed event, and then take priority:"
_DIFF_KEY = ", ".join(change.value + change.name.lower() for change in _CHANGE_COLORS)


def to_dot(graph: Graph) -> str:
    """Return DOT source. The `id` of a node names its state, and that of an edge its transitions.

    Exceptional edges are dashed and labelled in footnotes, to keep the ordinary paths readable.
    """
    footnotes = list(dict.fromkeys(edge.label for edge in graph.edges if edge.is_exceptional))
    statements = [
        'graph [fontname="Arial", fontsize=13, nodesep=0.15, ranksep=0.3, pad=0.15, labeljust=l]',
        f"graph [label={_dot_legend(graph, footnotes)}]",
        f'node [fontname="Arial", fontsize=13, shape=box, fillcolor="{_FILL}"]',
        f'edge [fontname="Arial", fontsize=14, color="{_TEXT}", arrowsize=0.8]',
        f'initial [shape=point, width=0.15, color="{_TEXT}", fillcolor="{_TEXT}"]',
        *map(_dot_node, graph.nodes),
        f"initial -> {State.IDLE}",
        *(_dot_edge(edges, footnotes) for edges in _group_parallel(graph.edges)),
    ]
    return "digraph seat {\n" + "".join(f"  {statement};\n" for statement in statements) + "}\n"


def to_mermaid(graph: Graph) -> str:
    """Return a Mermaid state diagram."""
    title = f"{graph.title} ({_DIFF_KEY})" if graph.is_diff else graph.title
    lines = [line for node in graph.nodes for line in _mermaid_node(node)]
    lines.append(f"[*] --> {State.IDLE}")
    for edges in _group_parallel(graph.edges):
        texts = [edge.label for edge in edges]
        if edges[0].is_exceptional:
            texts.append("(exception, takes priority)")
        arrow, label = f"{edges[0].source} --> {edges[0].target}", _mermaid_text(texts)
        lines.append(f"{arrow}: {label}" if label else arrow)
    body = "".join(f"    {line}\n" for line in lines)
    return f"---\ntitle: {title}\n---\nstateDiagram-v2\n{body}"


def _group_parallel(edges: Iterable[Edge]) -> Iterable[list[Edge]]:
    """Group the edges that share one arrow."""
    groups: dict[tuple[str, str, bool], list[Edge]] = defaultdict(list)
    for edge in edges:
        groups[edge.source, edge.target, edge.is_exceptional].append(edge)
    return groups.values()


def _dot_node(node: Node) -> str:
    color = _CHANGE_COLORS.get(node.change, _TEXT)
    if node.is_choice:
        label = "turn end" if node.name == TURN_END else ""
        return f'{node.name} [shape=diamond, width=0.3, height=0.3, margin=0.03, label="{label}"]'
    if node.name == ANY_STATE:
        return f'{node.name} [style="rounded,dotted", label="any other state"]'
    rows = [_html_row(node.change.value + node.name, color, size=17, bold=True, align="center")]
    for detail in node.details:
        detail_color = _CHANGE_COLORS.get(detail.change, _ACCENT if detail.is_timer else _MUTED)
        rows.append(_SPACER)
        rows += [
            _html_row(line, detail_color, size=14, bold=detail.is_timer, align="center")
            for line in textwrap.wrap(detail.label, _NODE_COLUMNS)
        ]
    return (
        f'{node.name} [id="state {node.name}", style="rounded,filled", color="{color}", '
        f"label={_html_table(rows)}]"
    )


def _dot_edge(edges: Sequence[Edge], footnotes: Sequence[str]) -> str:
    first = edges[0]
    ids = dict.fromkeys(name for edge in edges for name in edge.transition_ids)
    color = _MUTED if first.is_exceptional else _TEXT
    if all(edge.change is first.change for edge in edges):
        color = _CHANGE_COLORS.get(first.change, color)
    attributes = [f'id="transitions {" ".join(ids)}"', f'color="{color}"']
    if first.is_exceptional:
        numbers = " ".join(f"({footnotes.index(edge.label) + 1})" for edge in edges)
        rows = [_html_row(numbers, color, size=13)]
        attributes.append("style=dashed")
    else:
        columns = max(_EDGE_COLUMNS, _COLUMNS_PER_LABEL * len(edges))
        rows = [row for edge in edges for row in _label_rows(edge, columns)]
        if first.source != ANY_STATE and not _MAIN_PATH_IDS.isdisjoint(ids):
            attributes.append("penwidth=2, weight=2")
    if rows:
        attributes.append(f"label={_html_table(rows)}")
    if _leads_back(first):  # reversed for the layout, so that time runs from top to bottom
        return f"{first.target} -> {first.source} [dir=back, {', '.join(attributes)}]"
    return f"{first.source} -> {first.target} [{', '.join(attributes)}]"


def _leads_back(edge: Edge) -> bool:
    if edge.source in _STATE_ORDER and edge.target in _STATE_ORDER:
        return _STATE_ORDER[edge.target] < _STATE_ORDER[edge.source]
    return edge.target == State.IDLE and edge.source != ANY_STATE


def _label_rows(edge: Edge, columns: int) -> Iterator[str]:
    """Yield a label's rows. Long labels break before the guard and between its terms."""
    color = _CHANGE_COLORS.get(edge.change)
    if edge.source == ANY_STATE:
        yield _html_row(edge.label, color or _MUTED, size=13)
        return
    text = replace(edge, action="").label
    parts = [text] if len(text) <= columns else re.split(r"(?<=,) |(?<=\w) (?=\[)", text)
    for part in parts:
        yield from (_html_row(line, color or _TEXT) for line in textwrap.wrap(part, columns))
    if edge.action:
        yield _html_row(f"/ {edge.action}", color or _ACCENT, bold=True)
    yield _SPACER


def _dot_legend(graph: Graph, footnotes: Sequence[str]) -> str:
    lines = [_DIFF_KEY, _NOTATION] if graph.is_diff else [_NOTATION]
    if footnotes:
        lines.append(_EXCEPTIONS)
        lines += [f"({number}) {label}" for number, label in enumerate(footnotes, 1)]
    rows = [_html_row(graph.title, _TEXT, size=17, bold=True)]
    return _html_table([*rows, *(_html_row(line, _MUTED, size=13) for line in lines)])


def _html_row(
    text: str, color: str, *, size: int = 15, bold: bool = False, align: str = "left"
) -> str:
    content = f"<b>{escape(text)}</b>" if bold else escape(text)
    font = f'<font color="{color}" point-size="{size}">{content}</font>'
    margin = '<td width="6"></td>'
    return f'<tr>{margin}<td align="{align}">{font}</td>{margin}</tr>'


def _html_table(rows: Iterable[str]) -> str:
    return f'<<table border="0" cellspacing="1" cellpadding="0">{"".join(rows)}</table>>'


def _mermaid_node(node: Node) -> Iterator[str]:
    if node.is_choice:
        yield f"state {node.name} <<choice>>"
        return
    details = [detail.label for detail in node.details]
    yield f"{node.name}: {_mermaid_text([node.change.value + node.name, *details])}"


def _mermaid_text(lines: Iterable[str]) -> str:
    """Join lines, replacing the characters that Mermaid would interpret with entity codes."""
    return "<br>".join(
        re.sub(r'[:;<>#"]', lambda match: f"#{ord(match[0])};", line) for line in lines
    )
