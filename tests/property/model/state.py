"""State derived from the history: a turn's timer, the player's account and the chosen card."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field

from tests.property.model import presence, turns
from tests.property.model.history import (
    MILLISECOND,
    Arrival,
    History,
    Room,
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
    advice: tuple[tuple[str, int, int], ...] = ()  # on a decision: what, after how many of them
    heard: int | None = None  # the event that caused it; None: a deadline


@dataclass(frozen=True)
class Entry:
    """A ledger entry in a player's account."""

    order: tuple[int, int]  # after which event, and how soon after it
    what: str  # "time", "time lost", "all in", "decided", "acted"
    player: str
    hand: str
    cost: int = 0
    end: int = 0  # until when the time was, or when the protection was used
    begun: int = 0  # when the turn had begun


@dataclass
class TurnRun:
    """One turn being replayed, on a clock that stops while the table is paused."""

    past: History
    turn: Arrival
    mine: list[Arrival]  # all that is heard until it is closed
    rest: list[Arrival]  # of them, what is still to come
    state: str
    limit: int = 0  # deadlines from then on do not come
    end: int = 0  # of the state, by its clock
    bank: int = 0
    banked: int | None = None  # from when the bank runs
    answer: int | None = None  # when it is answered for one who says that he is away
    standing: int | None = None  # since when the clock stands still
    stood: int = 0  # how long it has, before
    pauses: list[tuple[int, int]] = field(default_factory=list)  # and when
    before: list[tuple[int, int]] = field(default_factory=list)  # when the table has, before it
    settled: int = 0  # the end of the buffer, and of the grace
    last: int = 0
    charged_from: int | None = None
    ledger: list[Entry] = field(default_factory=list)  # what his turns have left until now

    @property
    def room(self) -> Room:
        return self.past.room

    @property
    def name(self) -> str:
        return str(self.turn.event.data["turn_id"])

    @property
    def player(self) -> str:
        return str(self.turn.event.data["player_id"])

    @property
    def hand(self) -> str:
        return str(self.turn.event.data["hand_id"])

    def clock(self, instant: int) -> int:
        """Return what the clock shows at an instant since it was last stopped or started."""
        return (instant if self.standing is None else min(instant, self.standing)) - self.stood

    def clock_at(self, instant: int) -> int:
        """Return what the clock has shown at an instant, or would have before the turn."""
        if self.standing is not None:
            instant = min(instant, self.standing)
        still = sum(max(0, min(end, instant) - start) for start, end in self.pauses)
        return (
            instant - still + sum(max(0, end - max(start, instant)) for start, end in self.before)
        )

    def until(self) -> int | None:
        """Return when the state is over; None while the clock stands still."""
        if self.standing is not None:
            return None
        return (self.end if self.answer is None else self.answer) + self.stood

    def known(self, at: int) -> list[Arrival]:
        return [h for h in self.mine if h.n <= self.turn.n or h.at <= at]

    def next(self) -> Arrival | None:
        """Pop the next event if it arrives by the current deadline."""
        until = self.until()
        if self.rest and (until is None or self.rest[0].at <= until):
            return self.rest.pop(0)
        return None

    def step(self, at: int, heard: Arrival | None = None) -> Step:
        n = None if heard is None else heard.n
        return Step(at, self.name, self.state, self.until(), heard=n)

    def take(self, h: Arrival) -> Iterator[Step]:
        """Stop the clock or start it, or move the end."""
        past, turn = self.past, self.turn
        known = self.mine[: self.mine.index(h) + 1]
        paused = turns.paused_since(turn, known)
        away = presence.is_marked_away(past, turn, known)
        if paused is not None and self.standing is None:
            self.standing = max(paused, turns.begins(past, turn))
        elif paused is None and self.standing is not None:
            self.pauses.append((self.standing, max(self.standing, h.at)))
            self.stood += max(0, h.at - self.standing)
            self.standing = None
        elif turns.extends(h, turn) and self.state in ("acting", "time_bank", "discarding"):
            self.end += seconds(h.event.data["seconds"])
            if self.state == "time_bank":
                self.bank += seconds(h.event.data["seconds"])
        elif away == (self.answer is None):
            self.answer = self.clock(h.at) if away else None
        else:
            return
        yield self.step(h.at, h)

    def bank_used(self, at: int) -> int:
        """Return how much of the time bank has run by then, in whole milliseconds."""
        ran = 0 if self.banked is None else max(0, self.clock(at) - self.banked)
        return min(self.bank, ran) // MILLISECOND * MILLISECOND

    def charge(self, order: tuple[int, int], until: int) -> list[Entry]:
        """Return the ledger entry for the grace time used, if any."""
        if self.charged_from is None:
            return []
        end = min(self.clock(until), self.last)
        cost, real = max(0, end - self.charged_from), min(until, self.last + self.stood)
        return [Entry(order, "time", self.player, self.hand, cost, real, self.turn.time)]


def start_run(past: History, turn: Arrival, closed: Arrival | None) -> TurnRun:
    """Return a turn in its initial state."""
    mine = [h for h in past.history if closed is None or h.n < closed.n]
    d = turn.event.data
    begins, known = turns.begins(past, turn), mine[: turn.n + 1]
    state = "discarding" if d.get("kind") == "discard" else "acting"
    longer = sum(seconds(h.event.data["seconds"]) for h in known if turns.extends(h, turn))
    run = TurnRun(past, turn, mine, mine[turn.n + 1 :], state)
    run.end = begins + seconds(d["turn_seconds"]) + longer
    run.bank = seconds(d.get("time_bank_seconds", 0))
    paused = turns.paused_since(turn, known)
    run.standing = None if paused is None else max(paused, begins)
    run.before = turns.stood(turn, known, run.standing)
    run.answer = begins if presence.is_marked_away(past, turn, known) else None
    return run


@dataclass
class Account:
    """A player's running totals at a table."""

    room: Room
    spent: int = 0
    hands: int = 0  # that have ended since the budget was full, or refilled
    hands_from: int = 0  # hands that ended until then are of the time before
    charged_to: int = 0
    in_hand: Counter[str] = field(default_factory=Counter)
    turns_in_hand: Counter[str] = field(default_factory=Counter)
    protected: list[int] = field(default_factory=list)
    decided: list[str] = field(default_factory=list)  # the hands of the decisions
    advised: set[int] = field(default_factory=set)

    def enter(self, entry: Entry) -> None:
        """Count what a turn has left."""
        match entry.what:
            case "time" | "time lost":
                self.turns_in_hand[entry.hand] += entry.what == "time"
                if not self.spent:
                    self.hands_from = entry.begun
                if (budget := self.room["budget"]) is not None:
                    cost = min(entry.cost, self.budget_left(entry.hand))
                    if budget["per"] == "hand":
                        self.in_hand[entry.hand] += cost
                    else:
                        self.spent += cost
                    self.charged_to = max(self.charged_to, entry.end)
            case "all in":
                self.protected.append(entry.end)
            case "decided":
                self.advise(entry.hand)
            case "acted":
                self.decided, self.advised = [], set()

    def budget_left(self, hand: str) -> int:
        budget = self.room["budget"]
        spent = self.in_hand[hand] if budget["per"] == "hand" else self.spent
        return max(0, seconds(budget["seconds"]) - spent)

    def hand_over(self) -> None:
        budget = self.room["budget"]
        if budget is None or not budget.get("refill_every_hands") or not self.spent:
            return
        self.hands += 1
        if self.hands == budget["refill_every_hands"]:
            more = budget.get("refill_seconds") or budget["seconds"]
            self.spent, self.hands = max(0, self.spent - seconds(more)), 0

    def advise(self, hand: str) -> list[tuple[str, int, int]]:
        """Count a decision, and return the advice that is due with it."""
        self.decided.append(hand)
        decisions, hands = len(self.decided), len({*self.decided})
        given = []
        for number, one in enumerate(self.room["advice"]):
            after = one.get("after_decisions")
            reached = hands >= one["after_hands"] if after is None else decisions >= after
            if reached and number not in self.advised:
                self.advised.add(number)
                given.append((one["advise"], decisions, hands))
        return given


def account_of(  # noqa: C901 - one branch for each thing that is counted
    c: TurnRun, n: int
) -> Account:
    """Return the account of the player on turn after the n-th event."""
    order: list[tuple[tuple[int, int], Arrival | Entry]] = [
        ((h.n, 2 if h.event.type in turns.ENDS else 0), h)
        for h in c.past.history[: n + 1]
        if h.event.table == c.turn.event.table
    ]
    order += [(entry.order, entry) for entry in c.ledger if entry.player == c.player]
    account, over, resets = Account(c.room), set[str](), dict[tuple[str | None, str], int]()
    for _, thing in sorted(order, key=lambda pair: pair[0]):
        if isinstance(thing, Entry):
            account.enter(thing)
            continue
        d = thing.event.data
        if thing.event.type == "hand.ended" and d["hand_id"] not in over:
            over.add(d["hand_id"])
            if c.player in d.get("players", [c.player]) and thing.time > account.hands_from:
                account.hand_over()
        elif thing.event.type == "protection.reset":
            whose = (d.get("player_id"), thing.event.source)
            if resets.get(whose, thing.event.stamp - 1) < thing.event.stamp:
                resets[whose] = thing.event.stamp
                if whose[0] in (None, c.player):
                    account.protected = [at for at in account.protected if at >= thing.time]
        elif thing.event.type == "table.closed":
            account = Account(c.room)
        elif turns.empties(thing.event, c.turn.event) and not turns.is_outdated(
            c.past, thing, c.turn
        ):
            account.decided, account.advised = [], set()
            if (c.room["budget"] or {}).get("per") == "session":
                account.spent = account.hands = 0
    return account


def chosen_card(past: History, turn: Arrival, known: list[Arrival]) -> str | None:
    """Return the last choice to arrive that its own source had not taken back before."""
    card: str | None = None
    latest: dict[str, int] = {}
    for h in known:
        if not _is_choice(h, turn) or _is_too_late(past, h) or _is_gone(past, h, turn):
            continue
        if latest.get(h.event.source, h.event.stamp) > h.event.stamp:
            continue
        latest[h.event.source] = h.event.stamp
        card = h.event.data["chosen" if h.n == turn.n else "card"]
    return card


def _is_choice(h: Arrival, turn: Arrival) -> bool:
    """Whether this is a choice for this discard, or taking one back."""
    event, begun = h.event, turn.event
    if h.n == turn.n:
        return event.data.get("chosen") is not None
    return (
        event.type == "card.chosen"
        and (event.table, event.seat) == (begun.table, begun.seat)
        and event.data["hand_id"] == begun.data["hand_id"]
        and event.data["card"] in (None, *begun.data["cards"])
    )


def _is_gone(past: History, choice: Arrival, turn: Arrival) -> bool:
    """Whether the player who made this choice left before the turn."""
    here = (turn.event.table, turn.event.seat)
    return choice.n < turn.n and any(
        h.time >= choice.time
        and (
            (h.event.type == "seat.vacated" and (h.event.table, h.event.seat) == here)
            or (h.event.type == "table.closed" and h.event.table == here[0])
        )
        and not turns.is_outdated(past, h, turn)
        for h in past.history[: turn.n]
    )


def _is_too_late(past: History, choice: Arrival) -> bool:
    """Whether it arrived when a discard of that hand was decided and not yet closed."""
    event = choice.event
    if event.type != "card.chosen":
        return False
    for turn in turns.opened(past, event.table, event.seat):
        end, data = turns.closing(past, turn), turn.event.data
        its = data.get("kind") == "discard" and data["hand_id"] == event.data["hand_id"]
        stands = turn.n < choice.n and (end is None or end.n > choice.n)
        if is_left_to_engine(past, turn):
            continue
        if its and stands and choice.at > discard_end(past, turn):
            return True
    return False


def discard_end(past: History, turn: Arrival) -> float:
    """Return when the time of a discard is over; for ever, if its clock stands still."""
    run = start_run(past, turn, turns.closing(past, turn))
    while (h := run.next()) is not None:
        for _ in run.take(h):
            pass
    over = run.until()
    return float("inf") if over is None else over


def is_left_to_engine(past: History, discard: Arrival) -> bool:
    """Whether a discard whose player was connected at its end is the engine's."""
    if past.room["on_connected_timeout"] != "engine":
        return False
    end = discard_end(past, discard)
    if end == float("inf"):
        return False
    known = [h for h in past.history if h.n <= discard.n or h.at <= end]
    return presence.connected(past, discard, known, int(end))
