"""State derived from the history: a turn's timer, the player's account and the chosen card.

An account tracks a player's use of grace time and other limits at a table.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field

from tests.property.model import presence, turns
from tests.property.model.history import (
    MILLISECOND,
    Arrival,
    History,
    PolicyConfig,
    seconds,
)


@dataclass(frozen=True)
class Step:
    """One change of a seat's state, with the decision that it carries, if any."""

    at: int
    turn_id: str
    state: str
    until: int | None = None
    decision: tuple[str, str, str | None] | None = None  # action, rule, card
    connected: bool | None = None  # on a decision
    bank_used: int | None = None  # on the step that closes a turn
    advice: tuple[tuple[str, int, int], ...] = ()  # on a decision: advice, decisions, hands
    event_index: int | None = None  # the event that caused it, or None for a deadline


@dataclass(frozen=True)
class LedgerEntry:
    """A ledger entry in a player's account."""

    order: tuple[int, int]  # the index of the preceding event, and a tie-breaker
    kind: str  # "grace", "grace before turn end", "all in", "decided", "acted", "missed"
    player: str
    hand: str
    cost: int = 0
    end: int = 0  # when the grace time ended, or when the protection was used
    turn_start: int = 0


@dataclass
class TurnRun:
    """One turn being replayed, on a clock that stops while the table is paused."""

    history: History
    turn: Arrival
    events: list[Arrival]  # all events received before the turn closed
    pending: list[Arrival]  # those not yet replayed
    state: str
    limit: int = 0  # only deadlines before this time fire
    end: int = 0  # the current state's deadline on the turn's clock
    bank: int = 0
    bank_start: int | None = None
    away_action_at: int | None = None  # the deadline for a player who is marked away
    paused_at: int | None = None
    paused_total: int = 0  # the total length of `pauses`
    pauses: list[tuple[int, int]] = field(default_factory=list)  # completed during the turn
    earlier_pauses: list[tuple[int, int]] = field(default_factory=list)  # before the turn
    minimum_end: int = 0  # of the minimum time after a reconnect within the turn
    replayed: int = 0  # the index of the latest event replayed
    ended_at: int = 0  # when the turn time expired
    timer_end: int = 0  # the same on the turn's clock
    has_returned: bool = False
    disconnects: int = 0  # within the grace period
    grace_end: int = 0
    charged_from: int | None = None
    ledger: list[LedgerEntry] = field(default_factory=list)  # shared by the seat's turns

    @property
    def config(self) -> PolicyConfig:
        return self.history.config

    @property
    def turn_id(self) -> str:
        return str(self.turn.event.data["turn_id"])

    @property
    def player(self) -> str:
        return str(self.turn.event.data["player_id"])

    @property
    def hand(self) -> str:
        return str(self.turn.event.data["hand_id"])

    def clock(self, instant: int) -> int:
        """Convert a time since the last pause or resume to the turn's clock."""
        return (
            instant if self.paused_at is None else min(instant, self.paused_at)
        ) - self.paused_total

    def clock_at(self, instant: int) -> int:
        """Convert any past time to the turn's clock, even one before the turn."""
        if self.paused_at is not None:
            instant = min(instant, self.paused_at)
        paused = sum(max(0, min(end, instant) - start) for start, end in self.pauses)
        return (
            instant
            - paused
            + sum(max(0, end - max(start, instant)) for start, end in self.earlier_pauses)
        )

    def until(self) -> int | None:
        """Return the current deadline, or None while the table is paused."""
        if self.paused_at is not None:
            return None
        return (
            self.end if self.away_action_at is None else self.away_action_at
        ) + self.paused_total

    def replayed_events(self) -> list[Arrival]:
        return self.events[: self.replayed + 1]

    def known(self, at: int) -> list[Arrival]:
        latest = max(self.turn.index, self.replayed)
        return [item for item in self.events if item.index <= latest or item.at <= at]

    def pop_event(self) -> Arrival | None:
        """Pop the next event if it arrives by the current deadline."""
        until = self.until()
        if self.pending and (until is None or self.pending[0].at <= until):
            self.replayed = self.pending[0].index
            return self.pending.pop(0)
        return None

    def step(self, at: int, cause: Arrival | None = None) -> Step:
        index = None if cause is None else cause.index
        return Step(at, self.turn_id, self.state, self.until(), event_index=index)

    def apply(self, item: Arrival) -> Iterator[Step]:
        """Apply a pause, a resume, an extension or a change of away status."""
        history, turn = self.history, self.turn
        known = self.events[: self.events.index(item) + 1]
        paused = turns.paused_since(turn, known)
        away = presence.is_marked_away(history, turn, known)
        if paused is not None and self.paused_at is None:
            self.paused_at = max(paused, turns.start_time(history, turn))
        elif paused is None and self.paused_at is not None:
            self.pauses.append((self.paused_at, max(self.paused_at, item.at)))
            self.paused_total += max(0, item.at - self.paused_at)
            self.paused_at = None
        elif turns.extends(item, turn) and self._accepts_extension(item):
            self._extend(seconds(item.event.data["seconds"]))
        elif away == (self.away_action_at is None):
            self.away_action_at = self.clock(item.at) if away else None
        else:
            return
        yield self.step(item.at, item)

    def _accepts_extension(self, item: Arrival) -> bool:
        if self.state in ("acting", "time_bank", "discarding"):
            return True
        wait = max(self.config["buffer_seconds"], self.config["disconnect_report_seconds"])
        return item.time <= self.ended_at and self.clock(item.at) <= self.timer_end + seconds(wait)

    def _extend(self, duration: int) -> None:
        if self.state == "buffer":
            self.state = "acting" if self.bank_start is None else "time_bank"
            self.end = self.timer_end
        self.end += duration
        self.grace_end += duration
        if self.charged_from is not None:
            self.charged_from += duration
        if self.state == "time_bank":
            self.bank += duration

    def bank_used(self, at: int) -> int:
        """Return the time bank used so far, rounded down to a whole millisecond."""
        elapsed = 0 if self.bank_start is None else max(0, self.clock(at) - self.bank_start)
        return min(self.bank, elapsed) // MILLISECOND * MILLISECOND

    def charge(self, order: tuple[int, int], until: int) -> list[LedgerEntry]:
        """Return the ledger entry for the grace time used, if any."""
        if self.charged_from is None:
            return []
        end = min(self.clock(until), self.grace_end)
        cost, wall_clock_end = (
            max(0, end - self.charged_from),
            min(until, self.grace_end + self.paused_total),
        )
        return [
            LedgerEntry(
                order, "grace", self.player, self.hand, cost, wall_clock_end, self.turn.time
            )
        ]


def start_run(history: History, turn: Arrival, closed: Arrival | None) -> TurnRun:
    """Return a turn in its initial state."""
    events = [item for item in history.arrivals if closed is None or item.index < closed.index]
    payload = turn.event.data
    start, known = turns.start_time(history, turn), events[: turn.index + 1]
    state = "discarding" if payload.get("kind") == "discard" else "acting"
    extensions = sum(
        seconds(item.event.data["seconds"]) for item in known if turns.extends(item, turn)
    )
    run = TurnRun(history, turn, events, events[turn.index + 1 :], state)
    run.end = start + seconds(payload["turn_seconds"]) + extensions
    run.bank = seconds(payload.get("time_bank_seconds", 0))
    paused = turns.paused_since(turn, known)
    run.paused_at = None if paused is None else max(paused, start)
    run.earlier_pauses = turns.earlier_pauses(turn, known, run.paused_at)
    run.away_action_at = start if presence.is_marked_away(history, turn, known) else None
    return run


@dataclass
class Account:
    """A player's running totals at a table."""

    config: PolicyConfig
    spent: int = 0
    hands: int = 0  # hands that count towards the next refill
    hands_from: int = 0  # only hands that end after this time count
    charged_until: int = 0
    in_hand: Counter[str] = field(default_factory=Counter)
    turns_in_hand: Counter[str] = field(default_factory=Counter)
    protected: list[int] = field(default_factory=list)
    decided: list[str] = field(default_factory=list)  # the hand id of each decision
    advised: set[int] = field(default_factory=set)

    def add(self, entry: LedgerEntry) -> None:
        """Add a ledger entry to the totals."""
        match entry.kind:
            case "grace" | "grace before turn end":
                self.turns_in_hand[entry.hand] += entry.kind == "grace"
                if not self.spent:
                    self.hands_from = entry.turn_start
                if (budget := self.config["budget"]) is not None:
                    cost = min(entry.cost, self.budget_left(entry.hand))
                    if budget["per"] == "hand":
                        self.in_hand[entry.hand] += cost
                    else:
                        self.spent += cost
                    self.charged_until = max(self.charged_until, entry.end)
            case "all in":
                self.protected.append(entry.end)
            case "decided":
                self.advise(entry.hand)
            case "acted":
                self.decided, self.advised = [], set()

    def budget_left(self, hand: str) -> int:
        budget = self.config["budget"]
        spent = self.in_hand[hand] if budget["per"] == "hand" else self.spent
        return max(0, seconds(budget["seconds"]) - spent)

    def end_hand(self) -> None:
        budget = self.config["budget"]
        if budget is None or not budget.get("refill_every_hands") or not self.spent:
            return
        self.hands += 1
        if self.hands == budget["refill_every_hands"]:
            refill = budget.get("refill_seconds") or budget["seconds"]
            self.spent, self.hands = max(0, self.spent - seconds(refill)), 0

    def advise(self, hand: str) -> list[tuple[str, int, int]]:
        """Count a decision, and return any seat advice that it triggers."""
        self.decided.append(hand)
        decisions, hands = len(self.decided), len({*self.decided})
        due = []
        for number, advice in enumerate(self.config["advice"]):
            after = advice.get("after_decisions")
            reached = hands >= advice["after_hands"] if after is None else decisions >= after
            if reached and number not in self.advised:
                self.advised.add(number)
                due.append((advice["advise"], decisions, hands))
        return due


def compute_account(  # noqa: C901 - one branch per event type
    run: TurnRun, index: int
) -> Account:
    """Return the acting player's account after the event with this index."""
    records: list[tuple[tuple[int, int], Arrival | LedgerEntry]] = [
        ((item.index, 2 if item.event.type in turns.DEPARTURE_TYPES else 0), item)
        for item in run.history.arrivals[: index + 1]
        if item.event.table == run.turn.event.table
    ]
    records += [(entry.order, entry) for entry in run.ledger if entry.player == run.player]
    account, ended_hands, resets = (
        Account(run.config),
        set[str](),
        dict[tuple[str | None, str], int](),
    )
    for _, record in sorted(records, key=lambda pair: pair[0]):
        if isinstance(record, LedgerEntry):
            account.add(record)
            continue
        payload = record.event.data
        if record.event.type == "hand.ended" and payload["hand_id"] not in ended_hands:
            ended_hands.add(payload["hand_id"])
            if (
                run.player in payload.get("players", [run.player])
                and record.time > account.hands_from
            ):
                account.end_hand()
        elif record.event.type == "protection.reset":
            key = (payload.get("player_id"), record.event.source)
            if resets.get(key, record.event.timestamp - 1) < record.event.timestamp:
                resets[key] = record.event.timestamp
                if key[0] in (None, run.player):
                    account.protected = [at for at in account.protected if at >= record.time]
        elif record.event.type == "table.closed":
            account = Account(run.config)
        elif turns.vacates_seat(record.event, run.turn.event) and not turns.is_outdated(
            run.history, record, run.turn
        ):
            account.decided, account.advised = [], set()
            if (run.config["budget"] or {}).get("per") == "session":
                account.spent = account.hands = 0
    return account


def consecutive_limit(run: TurnRun, at: int) -> int | None:
    """Return the longest grace period after the turns missed since the player was last present."""
    limits = run.config["consecutive_grace_seconds"]
    if not limits:
        return None
    missed = 0
    for entry in run.ledger:
        if entry.player == run.player and entry.kind == "acted":
            missed = 0
        elif entry.player == run.player and entry.kind == "missed":
            later = run.known(at)[entry.order[0] + 1 :]
            missed += not any(_ends_absence(run, item, entry.end) for item in later)
    return seconds(limits[: missed + 1][-1])


def _ends_absence(run: TurnRun, item: Arrival, since: int) -> bool:
    history, event, start = run.history, item.event, run.turn.event
    known = history.arrivals[: item.index + 1]
    if turns.vacates_seat(event, start):
        return event.type == "table.closed" or not turns.is_outdated(history, item, run.turn)
    if event.data.get("player_id") != run.player:
        return False
    if item in turns.opened_turns(history, start.table, start.seat):
        return presence.connected(history, item, known)
    is_live = any(session.is_live for session in presence.sessions(history, run.turn, known))
    return event.type == "player.connected" and (is_live or item.time > since)


def chosen_card(history: History, turn: Arrival, known: list[Arrival]) -> str | None:
    """Return the latest choice to arrive, ignoring any that its source had already superseded."""
    card: str | None = None
    latest: dict[str, int] = {}
    for item in known:
        if (
            not _is_choice(item, turn)
            or _is_too_late(history, item)
            or _has_left(history, item, turn)
        ):
            continue
        if latest.get(item.event.source, item.event.timestamp) > item.event.timestamp:
            continue
        latest[item.event.source] = item.event.timestamp
        card = item.event.data["chosen" if item.index == turn.index else "card"]
    return card


def _is_choice(item: Arrival, turn: Arrival) -> bool:
    """Whether the event sets or clears the choice for this discard."""
    event, start = item.event, turn.event
    if item.index == turn.index:
        return event.data.get("chosen") is not None
    return (
        event.type == "card.chosen"
        and (event.table, event.seat) == (start.table, start.seat)
        and event.data["hand_id"] == start.data["hand_id"]
        and event.data["card"] in (None, *start.data["cards"])
    )


def _has_left(history: History, choice: Arrival, turn: Arrival) -> bool:
    """Whether the player who made this choice left before the turn."""
    seat = (turn.event.table, turn.event.seat)
    return choice.index < turn.index and any(
        item.time >= choice.time
        and (
            (item.event.type == "seat.vacated" and (item.event.table, item.event.seat) == seat)
            or (item.event.type == "table.closed" and item.event.table == seat[0])
        )
        and not turns.is_outdated(history, item, turn)
        for item in history.arrivals[: turn.index]
    )


def _is_too_late(history: History, choice: Arrival) -> bool:
    """Whether the choice arrived after its discard was decided and before it was closed."""
    event = choice.event
    if event.type != "card.chosen":
        return False
    for turn in turns.opened_turns(history, event.table, event.seat):
        end, data = turns.closing_event(history, turn), turn.event.data
        same_hand = data.get("kind") == "discard" and data["hand_id"] == event.data["hand_id"]
        is_current = turn.index < choice.index and (end is None or end.index > choice.index)
        if is_left_to_engine(history, turn):
            continue
        if same_hand and is_current and choice.at > discard_end(history, turn):
            return True
    return False


def discard_end(history: History, turn: Arrival) -> float:
    """Return a discard's deadline, or infinity while the table is paused."""
    run = start_run(history, turn, turns.closing_event(history, turn))
    while (item := run.pop_event()) is not None:
        for _ in run.apply(item):
            pass
    deadline = run.until()
    return float("inf") if deadline is None else deadline


def is_left_to_engine(history: History, discard: Arrival) -> bool:
    """Whether the player was connected at the deadline and the policy defers to the engine."""
    if history.config["on_connected_timeout"] != "engine":
        return False
    end = discard_end(history, discard)
    if end == float("inf"):
        return False
    known = [item for item in history.arrivals if item.index <= discard.index or item.at <= end]
    return presence.connected(history, discard, known, int(end))
