"""Format a policy comparison as JSON or text. Durations in the output are in seconds."""

import textwrap
from collections import Counter
from collections.abc import Iterator, Sequence
from statistics import mean, median
from typing import Any

from actors.policy.comparison import ComparedTurn, Comparison
from actors.policy.diff import diff_policies
from actors.policy.replay import Outcome, OutcomeKind
from statecharts.base.formatting import escape_unprintable
from statecharts.base.money import in_big_blinds
from statecharts.base.time import SECOND, to_rfc3339
from statecharts.messages.payloads import BettingTurn


def as_json(comparison: Comparison) -> dict[str, Any]:
    """Return the comparison as JSON types, including every changed turn."""
    a, b, waiting = comparison.a, comparison.b, comparison.waiting_per_hand()
    return {
        "policies": {
            "a": {"name": a.name, "digest": a.digest},
            "b": {"name": b.name, "digest": b.digest},
        },
        "hands": len(waiting["a"]),
        "turns": len(comparison.turns),
        "changed": sum(item.is_changed for item in comparison.turns),
        "rejected": [{"line": line, "reason": reason} for line, reason in comparison.rejected],
        "outcomes": [
            {**_outcome_json(outcome), "a": count_a, "b": count_b}
            for outcome, count_a, count_b in comparison.outcome_counts()
        ],
        "retimed": _statistics(comparison.retimed()),
        "changes": [_change_json(group) for group in comparison.changes()],
        "differences": [
            {"heading": item.heading, "keys": list(item.keys), "a": item.a, "b": item.b}
            for item in diff_policies(a, b)
        ],
        "waiting_seconds_per_hand": {name: _statistics(waits) for name, waits in waiting.items()},
    }


def as_text(comparison: Comparison, examples: int) -> Iterator[str]:
    """Yield the lines of a summary with up to `examples` turns for each kind of change."""
    yield from _overview(comparison)
    yield f"\n{'Outcome':<36}{'A':>10}{'B':>10}"
    for outcome, count_a, count_b in comparison.outcome_counts():
        yield f"  {outcome!s:<34}{count_a:>10}{count_b:>10}"

    for group in comparison.changes():
        before, after = group[0].category
        yield f"\n{before} -> {after} (turns: {len(group)})"
        if group[0].is_covered:
            yield f"  Timing under B: {_describe_delays([item.delay for item in group])}"
        counts = ", ".join(f"{name} ({count})" for name, count in _count_causes(group).items())
        yield _wrap(f"  Cause: {counts}")
        for item in group[:examples]:
            yield _wrap(f"  Example: {_describe_turn(item)}")

    causes = _count_causes(comparison.turns)
    for difference in diff_policies(comparison.a, comparison.b):
        if difference.heading in causes:
            yield f"\n{difference.heading} ({', '.join(difference.keys)})"
            yield _wrap(f"  A: {difference.a}")
            yield _wrap(f"  B: {difference.b}")

    yield f"\n{'Seconds per hand beyond turn timers':<36}{'A':>10}{'B':>10}{'added':>10}"
    columns = [_statistics(waits) for waits in comparison.waiting_per_hand().values()]
    for name in ("median", "mean", "max"):
        yield f"  {name:<34}" + "".join(f"{column[name]:>10.1f}" for column in columns if column)


def _change_json(group: Sequence[ComparedTurn]) -> dict[str, Any]:
    before, after = group[0].category
    return {
        "a": _outcome_json(before),
        "b": _outcome_json(after),
        "count": len(group),
        "delay": _statistics([item.delay for item in group if item.is_covered]),
        "causes": _count_causes(group),
        "turns": [_turn_json(item) for item in group],
    }


def _turn_json(item: ComparedTurn) -> dict[str, Any]:
    event, started = item.turn.event, item.turn.started
    return {
        "table_id": event.table_id,
        "seat": event.seat,
        "hand_id": item.turn.data.hand_id,
        "turn_id": item.turn.data.turn_id,
        "started": to_rfc3339(started),
        "presence": [
            {"at": _seconds(at - started), "connected": connected}
            for at, connected in item.turn.presence
        ],
        "a": {**_outcome_json(item.a.outcome), "at": _seconds(item.a.at - started)},
        "b": {**_outcome_json(item.b.outcome), "at": _seconds(item.b.at - started)},
        "causes": list(item.causes),
    }


def _outcome_json(outcome: Outcome) -> dict[str, str]:
    return {name: str(value) for name, value in outcome._asdict().items() if value}


def _overview(comparison: Comparison) -> Iterator[str]:
    yield f"A: {comparison.a.name} ({comparison.a.digest})"
    yield f"B: {comparison.b.name} ({comparison.b.digest})"
    changed = sum(item.is_changed for item in comparison.turns)
    yield f"Turns with a different outcome: {changed} of {len(comparison.turns)}"
    if delays := comparison.retimed():
        yield f"Same outcome at a different time: {len(delays)}; {_describe_delays(delays)}"
    if comparison.rejected:
        line, reason = comparison.rejected[0]
        yield _wrap(f"Rejected events: {len(comparison.rejected)}; first at line {line}: {reason}")
    wrong_format = Outcome(OutcomeKind.UNCOVERED, detail="format")
    if any(wrong_format in item.category for item in comparison.turns):
        yield "Some turns have a game format that a policy does not cover; --format overrides it."


def _describe_turn(item: ComparedTurn) -> str:
    data, started = item.turn.data, item.turn.started
    parts = [f"turn {data.turn_id}, {data.turn_seconds:g} s to act"]
    if isinstance(data, BettingTurn):
        amounts = data.scaled_amounts()
        pot = float(in_big_blinds(amounts.pot, amounts.big_blind))
        parts.append(f"{data.to_call} to call, {data.contributed} contributed, pot {pot:.1f} BB")
        if data.time_bank_seconds:
            parts.append(f"time bank {data.time_bank_seconds:g} s")
    timeline = [(at, "connected" if up else "disconnected") for at, up in item.turn.presence]
    timeline += [(item.a.at, f"A: {item.a.outcome}"), (item.b.at, f"B: {item.b.outcome}")]
    parts += [f"{text} at {_seconds(at - started):.1f} s" for at, text in timeline]
    return "; ".join(parts)


def _describe_delays(delays: Sequence[int]) -> str:
    middle, low, high = map(_seconds, (median(delays), min(delays), max(delays)))
    return f"median {middle:+.1f} s ({low:+.1f} to {high:+.1f} s)"


def _count_causes(turns: Sequence[ComparedTurn]) -> dict[str, int]:
    return dict(Counter(cause for item in turns for cause in item.causes).most_common())


def _statistics(durations: Sequence[int]) -> dict[str, float] | None:
    if not durations:
        return None
    return {
        "count": len(durations),
        "median": _seconds(median(durations)),
        "mean": _seconds(mean(durations)),
        "min": _seconds(min(durations)),
        "max": _seconds(max(durations)),
    }


def _seconds(microseconds: float) -> float:
    return round(microseconds / SECOND, 3)


def _wrap(text: str) -> str:
    return textwrap.fill(
        escape_unprintable(text), 100, subsequent_indent="    ", break_on_hyphens=False
    )
