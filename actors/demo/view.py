"""The demo's output: a live terminal view, a plain-text alternative and the final summary."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from rich.box import SIMPLE_HEAD
from rich.console import Console, ConsoleOptions, RenderResult
from rich.progress_bar import ProgressBar
from rich.table import Table
from rich.text import Text

from actors.broker.clock import Clock
from actors.demo.events import InputEvent, TableSnapshot, event_name
from actors.demo.live import Comparison, RunRecorder
from statecharts.base.states import State, Trigger
from statecharts.base.time import SECOND, from_rfc3339, from_seconds, to_rfc3339
from statecharts.messages.outputs import DecisionMade, SeatChanged
from statecharts.policies.rules import RATIONALES, Rule

MAX_PROBLEMS_SHOWN = 20

RULE_SUMMARIES: Mapping[Rule, str] = {
    Rule.CHECK_AVAILABLE: "away, a check was free",
    Rule.NOTHING_IN_POT: "away, nothing in the pot",
    Rule.GRACE_EXPIRED: "away, the grace is over",
    Rule.TURN_TIMEOUT: "connected, but silent",
    Rule.AWAY_BEFORE_TURN: "away before the turn",
    Rule.NO_GRACE: "away, no grace in this room",
    Rule.CHECK_AFTER_GRACE: "away after the grace, a check was free",
    Rule.NO_FREE_CHECK: "away, no free checks here",
    Rule.CHOSEN_CARD: "a card was chosen",
    Rule.RIGHTMOST_CARD: "no card was chosen",
}


COLOURS = {
    State.ACTING: "green",
    State.TIME_BANK: "yellow",
    State.BUFFER: "magenta",
    State.DISCONNECTION_GRACE: "red",
    State.RETURNED: "cyan",
    State.DISCARDING: "blue",
}
_SEATS = {"here": ("●", "green"), "away": ("○", "red"), "folded": ("·", "bright_black")}
_COLUMNS = (
    ("table", 5), ("game", 23), ("board", 10), ("street", 7), ("pot", 8), ("seats", 9),
)  # fmt: skip
_DECISION_COLUMNS = (
    ("time", 10), ("seat", 5), ("player", 6), ("decision", 10), ("rule", 15), ("policy", 6),
)  # fmt: skip
_WIDE_ONLY = ("game", "board")
_WIDE = 110
_NAME_WIDTH = 8
_BAR_WIDTH = 10
_MIN_ROWS = 6
"""Minimum height of the table list and of the decision list."""
_OTHER_LINES = 11
"""Height of the title, headers and progress bar."""


@dataclass(slots=True)
class _Seat:
    """An open turn."""

    turn_id: str
    state: State
    since: int
    until: int | None
    decided: str = ""


@dataclass(slots=True)
class LiveView:
    """A rich renderable that shows tables, countdowns, recent decisions and progress."""

    title: str
    clock: Clock
    total: int
    """The expected number of input events."""
    _count: int = 0
    _rows: int = 0
    _scenes: dict[str, TableSnapshot] = field(default_factory=dict)
    _seats: dict[tuple[str, int], _Seat] = field(default_factory=dict)
    _decisions: deque[tuple[str, ...]] = field(default_factory=lambda: deque(maxlen=100))

    def sent(self, sent: InputEvent) -> None:
        """Update the tables from an input event."""
        self._count += 1
        self._scenes[sent.table_id] = sent.table
        match sent.trigger:
            case Trigger.TURN_STARTED:
                data = sent.cloud_event["data"]
                state = State.DISCARDING if data["kind"] == "discard" else State.ACTING
                until = sent.timestamp + from_seconds(data["turn_seconds"])
                self._seats[_key(sent.cloud_event)] = _Seat(
                    data["turn_id"], state, sent.timestamp, until
                )
            case Trigger.TURN_ACTED:
                self._seats.pop(_key(sent.cloud_event), None)
            case Trigger.TABLE_CLOSED:
                del self._scenes[sent.table_id]
            case _:
                pass

    def received(self, event: Mapping[str, Any]) -> None:
        """Update countdowns and decisions from an output event."""
        kind, data = event_name(event), event["data"]
        if kind == SeatChanged.name and (seat := self._turn(event)):
            seat.state = State(data["to"])
            seat.since = from_rfc3339(event["time"])
            seat.until = data["until"] and from_rfc3339(data["until"])
        elif kind == DecisionMade.name:
            rule, done = Rule(data["rule"]), _format_action(data)
            name, _ = self._scenes[data["table_id"]].seats[data["seat"]]
            where = f"{_short(data['table_id'])}/{data['seat']}"
            why = (RATIONALES[rule].source, RULE_SUMMARIES[rule])
            self._decisions.append((_time_of_day(event["time"]), where, name, done, rule, *why))
            if seat := self._turn(event):
                seat.decided = f"{done}: {rule}"

    def _turn(self, event: Mapping[str, Any]) -> _Seat | None:
        """Return the open turn that an event is about."""
        seat = self._seats.get(_key(event))
        return seat if seat and seat.turn_id == event["data"]["turn_id"] else None

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        now = self.clock.now()
        is_wide = options.max_width >= _WIDE
        room = max(2 * _MIN_ROWS, console.height - _OTHER_LINES)
        most = max(self._rows, len(self._scenes)) if self._scenes else 0
        self._rows = min(most, room - _MIN_ROWS)
        time = _time_of_day(to_rfc3339(now))
        yield Text.assemble(("seatwarden demo", "bold"), f"  {self.title}  {time}", end="\n\n")
        if self._rows:
            yield self._tables(now, is_wide=is_wide)
            yield Text()
        yield self._recent_decisions(room - self._rows, is_wide=is_wide)
        yield Text()
        yield self._progress()

    def _tables(self, now: int, *, is_wide: bool) -> Table:
        table = _table()
        for title, width in _COLUMNS:
            if is_wide or title not in _WIDE_ONLY:
                table.add_column(title, width=width, no_wrap=True)
        table.add_column("on turn", no_wrap=True, ratio=1)
        scenes = sorted(self._scenes.values(), key=lambda one: int(_short(one.table_id)))
        for scene in scenes[: self._rows]:
            wide = (scene.variant.replace("_", " "), scene.board) if is_wide else ()
            table.add_row(
                _short(scene.table_id), *wide, scene.street, f"{scene.pot} BB",
                self._in_seats(scene), self._on_turn(scene, now),
            )  # fmt: skip
        for _ in range(self._rows - len(self._scenes)):
            table.add_row()
        return table

    def _in_seats(self, scene: TableSnapshot) -> Text:
        """Render each seat's status, with open turns in reverse video."""
        text = Text()
        for number, (_, status) in sorted(scene.seats.items()):
            glyph, colour = _SEATS[status]
            is_on_turn = (scene.table_id, number) in self._seats
            text.append(glyph, f"reverse {colour}" if is_on_turn else colour)
        return text

    def _on_turn(self, scene: TableSnapshot, now: int) -> Text:
        """Render the state and countdown of the turn that ends first."""
        turns = [
            (seat.until or 0, number, seat)
            for (table_id, number), seat in self._seats.items()
            if table_id == scene.table_id
        ]
        if not turns:
            return Text()
        _, number, seat = min(turns, key=lambda turn: turn[:2])
        name, _ = scene.seats[number]
        more = f" +{len(turns) - 1}" if len(turns) > 1 else ""
        text = Text(f"{name}{more}".ljust(_NAME_WIDTH))
        if seat.until is None:
            return text.append(seat.decided, "bold")
        left = max(0, seat.until - now)
        full = round(_BAR_WIDTH * left / max(1, seat.until - seat.since))
        colour = COLOURS.get(seat.state, "")
        return text.append(
            f"{seat.state:<19}{left / SECOND:5.1f} s {'━' * min(full, _BAR_WIDTH)}", colour
        )

    def _recent_decisions(self, lines: int, *, is_wide: bool) -> Table:
        table = _table()
        first = 0 if is_wide else 1
        for title, width in _DECISION_COLUMNS[first:]:
            table.add_column(title, width=width, no_wrap=True)
        table.add_column("because", no_wrap=True, ratio=1)
        last = list(self._decisions)[-lines:]
        for decision in last:
            table.add_row(*decision[first:])
        for _ in range(lines - len(last)):
            table.add_row()
        return table

    def _progress(self) -> Table:
        grid = Table.grid(expand=True, padding=(0, 1))
        grid.add_column(ratio=1)
        grid.add_column(justify="right")
        bar = ProgressBar(self.total, self._count)
        legend = Text(" ").join(
            Text.assemble((glyph, colour), f" {status}")
            for status, (glyph, colour) in _SEATS.items()
        )
        grid.add_row(bar, Text.assemble(f"{self._count} of {self.total} events   ", legend))
        return grid


def _table() -> Table:
    return Table(box=SIMPLE_HEAD, expand=True, show_edge=False, padding=(0, 1, 0, 0))


def _key(event: Mapping[str, Any]) -> tuple[str, int]:
    table_id, _, seat = event["subject"].partition("/")
    return table_id, int(seat)


def _short(table_id: str) -> str:
    return table_id.rpartition("-")[2]


class PlainView:
    """Prints one line per decision, for output that is not a terminal."""

    def __init__(self, console: Console) -> None:
        """Print to a console."""
        self._console = console
        self._scenes: dict[str, TableSnapshot] = {}

    def sent(self, sent: InputEvent) -> None:
        """Remember the table."""
        self._scenes[sent.table_id] = sent.table

    def received(self, event: Mapping[str, Any]) -> None:
        """Print a decision."""
        if event_name(event) != DecisionMade.name:
            return
        data = event["data"]
        table, seat = data["table_id"], data["seat"]
        name, _ = self._scenes[table].seats[seat]
        rule = Rule(data["rule"])
        self._console.out(
            f"{_time_of_day(event['time'])}  {table}/{seat:<2}  {name:<6}{_format_action(data):<11}"
            f"{rule:<17}{RULE_SUMMARIES[rule]} ({RATIONALES[rule].source})"
        )


def print_summary(
    console: Console, tally: RunRecorder, comparison: Comparison, seconds: float, *, is_pretty: bool
) -> None:
    """Print the summary: a table on a terminal, plain lines elsewhere."""
    if is_pretty:
        console.print(_summary_table(tally))
    else:
        console.out(_summary_lines(tally))
    console.out(
        f"{tally.turns} turns of {len(tally.hands)} hands in {seconds:.0f} s: "
        f"{tally.player_actions} ended by the player, {len(tally.decisions)} by a decision\n"
        f"{len(comparison.differences)} differ from what `seatwarden simulate` decides for "
        f"the same events; deadlines agree to {comparison.gap_ms} ms"
    )
    for difference in comparison.differences[:MAX_PROBLEMS_SHOWN]:
        console.out(f"  {difference}")
    for refused in tally.rejections[:MAX_PROBLEMS_SHOWN]:
        console.out(f"  refused: {refused}")


def _summary_table(tally: RunRecorder) -> Table:
    table = Table(box=SIMPLE_HEAD, pad_edge=False)
    table.add_column("rule", no_wrap=True)
    table.add_column("decided", justify="right")
    table.add_column("policy", no_wrap=True)
    table.add_column("what the player is told")
    for rule, ground in RATIONALES.items():
        if tally.by_rule[rule]:
            table.add_row(rule, str(tally.by_rule[rule]), ground.source, ground.sentence)
    return table


def _summary_lines(tally: RunRecorder) -> str:
    return "\n".join(
        f"{rule:<17}{tally.by_rule[rule]:>5}  {ground.sentence} ({ground.source})"
        for rule, ground in RATIONALES.items()
        if tally.by_rule[rule]
    )


def _format_action(decision: Mapping[str, Any]) -> str:
    card = decision.get("card")
    return f"{decision['action']} {card}" if card else str(decision["action"])


def _time_of_day(timestamp: str) -> str:
    """Return the time part of an RFC 3339 timestamp, to a tenth of a second."""
    return timestamp[11:21]
