"""Write every reachable table entry, with its full guard, as Markdown or SCXML."""

from collections.abc import Iterable, Sequence
from itertools import groupby
from xml.etree import ElementTree as ET

from statecharts.base.states import STATE_DESCRIPTIONS, State
from statecharts.chart import SECTIONS
from statecharts.diagrams import labels
from statecharts.diagrams.analysis import reachable_entries, reachable_states
from statecharts.model.transitions import Rejected, TableEntry, Transition
from statecharts.policies.policy import Policy

SCXML_NAMESPACE = "http://www.w3.org/2005/07/scxml"

_INTRODUCTION = """\
Generated from `statecharts/chart.py` by `seatwarden diagram`. Exactly one entry matches any input.
Citations refer to `statecharts/policies/adda52.md`.

Three triggers are internal: `deadline` is an expired timer, `answer` is the immediate timeout for a
player who is marked away, and `interruption` is an outage."""
_COLUMNS = ("Name", "States", "Triggers", "Guard", "Result", "Description", "Citation")


def to_markdown(policy: Policy | None) -> str:
    """Return a reference document with one row per declaration in the transition table."""
    entries = reachable_entries(policy)
    ids, states = {entry.id for entry in entries}, reachable_states(entries)
    state_rows = [(state, _describe_state(state, policy)) for state in State if state in states]
    blocks = [
        f"# Transition table: {policy.name if policy else 'all policies'}",
        _INTRODUCTION,
        "## States",
        _markdown_table(("State", "Description"), state_rows),
    ]
    for heading, section in SECTIONS.items():
        reachable = (entry for entry in section if entry.id in ids)
        declarations = groupby(reachable, key=lambda entry: entry.name)
        if rows := [_entry_row(list(group), states) for _, group in declarations]:
            blocks += [f"## {heading}", _markdown_table(_COLUMNS, rows)]
    return "\n\n".join(blocks) + "\n"


def to_scxml(policy: Policy | None) -> str:
    """Return a W3C SCXML document.

    Each condition is a variable, which an interpreter must set to the name of a result before it
    sends an event. Timers and effects are not exported.
    """
    entries = reachable_entries(policy)
    root = ET.Element(
        "scxml", xmlns=SCXML_NAMESPACE, version="1.0", initial=State.IDLE, datamodel="python"
    )
    variables = ET.SubElement(root, "datamodel")
    for name in sorted({condition.__name__ for entry in entries for condition in entry.guard}):
        ET.SubElement(variables, "data", id=name, expr="None")
    states = {
        state: ET.SubElement(root, "state", id=state)
        for state in dict.fromkeys(entry.source for entry in entries)
    }
    for entry in entries:
        element = ET.SubElement(states[entry.source], "transition", event=entry.trigger)
        if tests := [
            " or ".join(f"{condition.__name__} == {value.name!r}" for value in accepted)
            for condition, accepted in entry.guard.items()
        ]:
            element.set("cond", " and ".join(f"({test})" for test in tests))
        ET.SubElement(element, "log", label=entry.id, expr=repr(_describe_result(entry)))
        if isinstance(entry, Transition) and entry.target is not None:
            element.set("target", entry.target)
            if entry.redispatch:
                ET.SubElement(element, "raise", event=entry.trigger)
    ET.indent(root)
    return ET.tostring(root, encoding="unicode") + "\n"


def _describe_state(state: State, policy: Policy | None) -> str:
    parts = [STATE_DESCRIPTIONS[state]]
    if policy is not None:
        parts += [*labels.describe_timer(state, policy), *labels.describe_settings(state, policy)]
    return "; ".join(parts)


def _describe_result(entry: TableEntry) -> str:
    if isinstance(entry, Rejected):
        return f"rejected ({entry.code})"
    if not isinstance(entry, Transition):
        return "ignored"
    if entry.decision:
        action, rule = entry.decision
        return f"{entry.target} / {action} ({rule})"
    return entry.target.value if entry.target else "same state"


def _entry_row(entries: Sequence[TableEntry], all_states: set[State]) -> Sequence[str]:
    first, sources = entries[0], dict.fromkeys(entry.source for entry in entries)
    return (
        first.name,
        "any" if sources.keys() == all_states else ", ".join(sources),
        ", ".join(dict.fromkeys(entry.trigger for entry in entries)),
        labels.describe_guard(first.guard, None),
        _describe_result(first),
        first.description,
        first.citation or "",
    )


def _markdown_table(columns: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "\n".join(f"| {' | '.join(row)} |" for row in (columns, ["---"] * len(columns), *rows))
