"""The demo's output: a live terminal view, a plain-text alternative and the final summary."""

import shutil
import sys
from collections import Counter, deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from rich.box import SIMPLE_HEAD
from rich.console import Console, ConsoleOptions, RenderResult
from rich.progress_bar import ProgressBar
from rich.table import Table
from rich.text import Text

from actors.broker.clock import Clock
from actors.demo.events import InputEvent, TableSnapshot, event_name
from actors.demo.examples import Example
from actors.demo.live import Comparison, RunRecorder
from actors.explain.formatting import format_short_turn
from actors.policy import DEFAULT
from statecharts.base.states import State, Trigger
from statecharts.base.time import SECOND, from_rfc3339, from_seconds, to_rfc3339
from statecharts.messages.outputs import DecisionMade, SeatChanged
from statecharts.policies.rules import ASSUMPTION, RATIONALES, Basis, Rule

MAX_PROBLEMS_SHOWN = 20

RULE_SUMMARIES: Mapping[Rule, str] = {
    Rule.CHECK_AVAILABLE: "check available",
    Rule.NOTHING_IN_POT: "no money of their own in the pot",
    Rule.GRACE_EXPIRED: "grace period expired",
    Rule.TURN_TIMEOUT: "connected, timed out",
    Rule.AWAY_BEFORE_TURN: "disconnected before the turn",
    Rule.NO_GRACE: "policy has no grace period",
    Rule.CHECK_AFTER_GRACE: "grace period expired, can check",
    Rule.NO_FREE_CHECK: "policy has no automatic check",
    Rule.CHOSEN_CARD: "a card was chosen",
    Rule.RIGHTMOST_CARD: "no card chosen in time",
}
"""A summary of each rule that the demo expects.

Other rules occur only if the service overrides the default policy, and get no summary.
"""

COLOURS = {
    State.ACTING: "green",
    State.TIME_BANK: "yellow",
    State.BUFFER: "magenta",
    State.DISCONNECTION_GRACE: "red",
    State.RETURNED: "cyan",
    State.DISCARDING: "blue",
}
_SEAT_SYMBOLS = {
    "connected": ("●", "green"),
    "disconnected": ("○", "red"),
    "folded": ("·", "bright_black"),
}
_TABLE_COLUMNS = {
    "table": 5, "game": 23, "board": 10, "street": 7, "pot": 8, "seats": 9, "current turn": None,
}  # fmt: skip
_DECISION_COLUMNS = {
    "time": 10, "seat": 5, "player": 6, "decision": 10, "rule": 15, "clause": 10, "reason": None,
}  # fmt: skip
"""Column widths by title. A column whose width is None takes the remaining space."""
_PLAIN_ROW = "{time:<10}  {seat} {player} {decision:<11}{rule:<17}{reason} ({clause})"
_WIDE_ONLY = ("game", "board", "time", "seat", "clause")
_WIDE_TERMINAL_WIDTH = 110
_LABEL_WIDTH = 8
_ID_MARGIN = len("xenia@-10")
"""The most that a player's id adds to the run's name, as in `xenia@demo-7-10` for `demo-7`."""
_BAR_WIDTH = 10
_MIN_ROWS = 6
"""Minimum height of the table list and of the decision list."""
_OTHER_LINES = 11
"""Height of the title, headers and progress bar."""


_Row = Mapping[str, str | Text]
"""Cells by column title."""


@dataclass(slots=True)
class _OpenTurn:
    """The displayed state of an open turn. Times are in microseconds."""

    turn_id: str
    state: State
    since: int
    until: int | None
    decision: str = ""


@dataclass(slots=True)
class LiveView:
    """A rich renderable that shows tables, countdowns, recent decisions and progress."""

    title: str
    clock: Clock
    total: int
    """The expected number of input events."""
    _count: int = 0
    _rows: int = 0
    _snapshots: dict[str, TableSnapshot] = field(default_factory=dict)
    _seats: dict[tuple[str, int], _OpenTurn] = field(default_factory=dict)
    _decisions: deque[_Row] = field(default_factory=lambda: deque(maxlen=100))

    def on_input(self, event: InputEvent) -> None:
        """Update the tables from an input event."""
        self._count += 1
        self._snapshots[event.table_id] = event.table
        match event.trigger:
            case Trigger.TURN_STARTED:
                data = event.cloud_event["data"]
                state = State.DISCARDING if data["kind"] == "discard" else State.ACTING
                until = event.timestamp + from_seconds(data["turn_seconds"])
                self._seats[_seat_key(event.cloud_event)] = _OpenTurn(
                    data["turn_id"], state, event.timestamp, until
                )
            case Trigger.TURN_ACTED:
                self._seats.pop(_seat_key(event.cloud_event), None)
            case Trigger.TABLE_CLOSED:
                del self._snapshots[event.table_id]
            case _:
                pass

    def on_output(self, event: Mapping[str, Any]) -> None:
        """Update countdowns and decisions from an output event."""
        kind = event_name(event)
        data = event["data"]
        if kind == SeatChanged.name:
            if seat := self._find_turn(event):
                seat.state = State(data["to"])
                seat.since = from_rfc3339(event["time"])
                seat.until = from_rfc3339(data["until"]) if data["until"] else None
        elif kind == DecisionMade.name:
            row = _describe_decision(event, self._snapshots[data["table_id"]])
            self._decisions.append(row)
            if seat := self._find_turn(event):
                seat.decision = f"{row['decision']}: {row['rule']}"

    def _find_turn(self, event: Mapping[str, Any]) -> _OpenTurn | None:
        """Return the open turn that an event is about."""
        seat = self._seats.get(_seat_key(event))
        if seat and seat.turn_id == event["data"]["turn_id"]:
            return seat
        return None

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        now = self.clock.now()
        is_wide = options.max_width >= _WIDE_TERMINAL_WIDTH
        available = max(2 * _MIN_ROWS, console.height - _OTHER_LINES)
        needed = max(self._rows, len(self._snapshots)) if self._snapshots else 0
        self._rows = min(needed, available - _MIN_ROWS)
        time = _time_of_day(to_rfc3339(now))
        yield Text.assemble(("seatwarden demo", "bold"), f"  {self.title}  {time}", end="\n\n")
        if self._rows:
            tables = sorted(self._snapshots.values(), key=lambda item: _number(item.table_id))
            rows = [self._describe_table(table, now) for table in tables[: self._rows]]
            yield _render_rows(_TABLE_COLUMNS, rows, self._rows, is_wide=is_wide)
            yield Text()
        height = available - self._rows
        latest = list(self._decisions)[-height:]
        # Make the column wide enough for whole player ids. A user could not search for a shortened
        # id.
        id_width = max([len("player"), *(len(row["player"]) for row in latest)])
        columns = {**_DECISION_COLUMNS, "player": id_width}
        yield _render_rows(columns, latest, height, is_wide=is_wide)
        yield Text()
        yield self._render_progress()

    def _describe_table(self, snapshot: TableSnapshot, now: int) -> _Row:
        return {
            "table": str(_number(snapshot.table_id)),
            "game": snapshot.variant.replace("_", " "),
            "board": snapshot.board,
            "street": snapshot.street,
            "pot": f"{snapshot.pot} BB",
            "seats": self._render_seats(snapshot),
            "current turn": self._render_current_turn(snapshot, now),
        }

    def _render_seats(self, snapshot: TableSnapshot) -> Text:
        """Render each seat's status, with open turns in reverse video."""
        text = Text()
        for number, (_, status) in sorted(snapshot.seats.items()):
            glyph, colour = _SEAT_SYMBOLS[status]
            has_turn = (snapshot.table_id, number) in self._seats
            text.append(glyph, f"reverse {colour}" if has_turn else colour)
        return text

    def _render_current_turn(self, snapshot: TableSnapshot, now: int) -> Text:
        """Render the state and countdown of the turn that ends first."""
        turns = [
            (seat.until or 0, number, seat)
            for (table_id, number), seat in self._seats.items()
            if table_id == snapshot.table_id
        ]
        if not turns:
            return Text()
        _, number, seat = min(turns, key=lambda turn: turn[:2])
        label = f"{len(turns)} seats" if len(turns) > 1 else f"seat {number}"
        text = Text(label.ljust(_LABEL_WIDTH))
        if seat.until is None:
            return text.append(seat.decision, "bold")
        remaining = max(0, seat.until - now)
        filled = round(_BAR_WIDTH * remaining / max(1, seat.until - seat.since))
        colour = COLOURS.get(seat.state, "")
        bar = "━" * min(filled, _BAR_WIDTH)
        return text.append(f"{seat.state:<19}{remaining / SECOND:5.1f} s {bar}", colour)

    def _render_progress(self) -> Table:
        grid = Table.grid(expand=True, padding=(0, 1))
        grid.add_column(ratio=1)
        grid.add_column(justify="right")
        total = max(self.total, self._count)  # The expected number may be an estimate.
        bar = ProgressBar(total, self._count)
        legend = Text(" ").join(
            Text.assemble((glyph, colour), f" {status}")
            for status, (glyph, colour) in _SEAT_SYMBOLS.items()
        )
        grid.add_row(bar, Text.assemble(f"{self._count} of {total} events   ", legend))
        return grid


def _render_rows(
    columns: Mapping[str, int | None], rows: Sequence[_Row], height: int, *, is_wide: bool
) -> Table:
    """Render a table that is padded to `height` rows, so that the screen does not jump."""
    table = Table(box=SIMPLE_HEAD, expand=True, show_edge=False, padding=(0, 1, 0, 0))
    shown = {title: width for title, width in columns.items() if is_wide or title not in _WIDE_ONLY}
    for title, width in shown.items():
        table.add_column(title, width=width, ratio=None if width else 1, no_wrap=True)
    for row in rows:
        table.add_row(*(row[title] for title in shown))
    for _ in range(height - len(rows)):
        table.add_row()
    return table


def _describe_decision(event: Mapping[str, Any], table: TableSnapshot) -> dict[str, str]:
    data = event["data"]
    rule = Rule(data["rule"])
    player_id, _ = table.seats[data["seat"]]
    return {
        "time": _time_of_day(event["time"]),
        "seat": f"{_number(table.table_id)}/{data['seat']}",
        "player": player_id,
        "decision": f"{data['action']} {data.get('card', '')}".rstrip(),
        "rule": rule,
        "clause": _clause(data),
        "reason": RULE_SUMMARIES.get(rule, ""),
    }


def _clause(decision: Mapping[str, Any]) -> str:
    """Return the clause of the published policy that a decision follows, or `ASSUMPTION`."""
    if decision.get("basis") == Basis.ASSUMED:
        return ASSUMPTION
    return RATIONALES[Rule(decision["rule"])].source


def _seat_key(event: Mapping[str, Any]) -> tuple[str, int]:
    table_id, _, seat = event["subject"].partition("/")
    return table_id, int(seat)


def _number(table_id: str) -> int:
    return int(table_id.rpartition("-")[2])


class PlainView:
    """Prints one line per decision, for output that is not a terminal."""

    def __init__(self, console: Console) -> None:
        """Print to a console."""
        self._console = console
        self._snapshots: dict[str, TableSnapshot] = {}
        self._has_header = False

    def on_input(self, event: InputEvent) -> None:
        """Remember the table."""
        self._snapshots[event.table_id] = event.table

    def on_output(self, event: Mapping[str, Any]) -> None:
        """Print a decision, and a header before the first."""
        if event_name(event) != DecisionMade.name:
            return
        table = self._snapshots[event["data"]["table_id"]]
        row = _describe_decision(event, table)
        run = table.table_id.rpartition("-")[0]
        row["seat"] = f"{run}-{row['seat']:<6}"
        row["player"] = row["player"].ljust(len(run) + _ID_MARGIN)
        if not self._has_header:
            titles = {title: title for title in row}
            titles["seat"] = "table/seat".ljust(len(row["seat"]))
            titles["player"] = "player".ljust(len(row["player"]))
            self._console.out(_PLAIN_ROW.format(**titles))
            self._has_header = True
        self._console.out(_PLAIN_ROW.format(**row))


def print_summary(
    console: Console, recorder: RunRecorder, comparison: Comparison, seconds: float
) -> None:
    """Print the decisions by rule and clause, the totals, and any mismatches and refusals."""
    table = Table(box=SIMPLE_HEAD, pad_edge=False, show_edge=False)
    table.add_column("rule", no_wrap=True)
    table.add_column("count", justify="right")
    table.add_column("clause", no_wrap=True)
    table.add_column("reason")
    counts = Counter((_clause(each), Rule(each["rule"])) for each in recorder.decisions.values())
    rules = list(Rule)
    for clause, rule in sorted(counts, key=lambda row: (row[0] == ASSUMPTION, rules.index(row[1]))):
        table.add_row(rule, str(counts[clause, rule]), clause, RULE_SUMMARIES.get(rule, ""))
    console.print("", table, "")
    console.out(
        f'"{ASSUMPTION}" is our own rule, for a case that the published policy leaves open.\n'
    )
    console.out(
        f"Hands: {len(recorder.hands)}, turns: {recorder.turns}, duration: {seconds:.0f} s\n"
        f"Player actions: {recorder.player_actions}, "
        f"automatic decisions: {len(recorder.decisions)}\n"
        f"Mismatches with `seatwarden simulate`: {len(comparison.differences)} "
        f"(largest deadline difference: {comparison.max_deadline_gap_ms} ms)"
    )
    for difference in comparison.differences[:MAX_PROBLEMS_SHOWN]:
        console.out(f"  {difference}")
    for refusal in recorder.refusals[:MAX_PROBLEMS_SHOWN]:
        console.out(f"  refused: {refusal}")


def print_examples(console: Console, examples: Sequence[Example]) -> None:
    """Print each example's timeline as `explain` does, and then the command to try next."""
    for title, turn in examples:
        console.out(f"\n{title} ({turn.timeline.player_id}):")
        for line in format_short_turn(turn):
            console.print(Text(line.text, style=line.style), soft_wrap=True)
    console.out("\nNext, read the policy's rules and assumptions:")
    console.out(f"  {_program()} policy explain {DEFAULT}")


def _program() -> str:
    """Return how to run this program. `make demo` installs it without adding it to `PATH`."""
    if shutil.which("seatwarden") or Path(sys.argv[0]).name != "seatwarden":
        return "seatwarden"
    return sys.argv[0]


def _time_of_day(timestamp: str) -> str:
    """Return the time part of an RFC 3339 timestamp, to a tenth of a second."""
    return timestamp[11:21]
