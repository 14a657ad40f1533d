"""Replay each turn through its time bank, buffer and grace period to the expected decision."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from dataclasses import replace

from tests.property.model import presence, turns
from tests.property.model.history import (
    Arrival,
    History,
    money,
    seconds,
)
from tests.property.model.state import (
    Entry,
    Step,
    TurnRun,
    account_of,
    chosen_card,
    is_left_to_engine,
    start_run,
)

PLAIN = {"bring_in": ("post", "bring-in-posted"), "draw": ("stand_pat", "stood-pat")}


def steps(past: History, table: str, seat: int, fired: int) -> list[Step]:
    """Return every change of this seat, deadlines strictly before ``fired`` included."""
    found: list[Step] = []
    ledger: list[Entry] = []
    for turn in turns.opened(past, table, seat):
        end = turns.closing(past, turn)
        run = start_run(past, turn, end)
        run.limit = fired if end is None else min(end.at, fired)
        run.ledger = ledger
        found += _play_turn(run)
        if end is None or run.state == "idle":
            continue
        left = None if run.state == "auto_action" else run.bank_used(end.at)
        if end.event.type == "turn.acted" and end.event.data.get("by", "player") == "player":
            ledger.append(Entry((end.n, 1), "acted", run.player, run.hand))
        if left is not None:
            ledger.extend(run.charge((end.n, 1), end.at))
        found.append(Step(end.at, run.name, "idle", bank_used=left, heard=end.n))
    return found


def _play_turn(c: TurnRun) -> Iterator[Step]:
    d = c.turn.event.data
    kind = d.get("kind", "betting")
    yield c.step(c.turn.at, c.turn)
    if (at := (yield from _waited(c))) is None:
        return
    if kind == "discard":
        is_left = is_left_to_engine(c.past, c.turn)
        yield left_to_engine(c, at) if is_left else discarded(c, at)
        return
    away = not presence.connected(c.past, c.turn, c.known(at), at)
    if c.bank and (not away or c.room.bank_runs_while_away(d)):
        c.state, c.banked, c.end = "time_bank", c.end, c.end + c.bank
        yield c.step(at)
        if (at := (yield from _waited(c))) is None:
            return
        away = not presence.connected(c.past, c.turn, c.known(at), at)
    if kind != "betting":
        is_left = not away and c.room["on_connected_timeout"] == "engine"
        yield left_to_engine(c, at) if is_left else plain(c, at)
        return
    follows = c.room.grace_follows(d)
    waits = seconds(c.room["buffer_seconds"]) > 0 and c.room["buffer_for"] == "everyone"
    if not away and not (follows and waits):
        yield silent(c, at, left=True)
    elif away and not (follows and not was_away_before(c, at)):
        yield decided(c, at, *at_once(c, at))
    elif away and is_used_up(c, at):
        c.ledger += used_up(c, at)
        yield grace_over(c, at, "grace-used-up")
    else:
        yield from _after_turn_end(c, at)


def _waited(c: TurnRun) -> Generator[Step, None, int | None]:
    """Run to the end of a state; return when it is over, None if something else ended it."""
    while (h := c.next()) is not None:
        yield from c.take(h)
    at = c.until()
    if at is None or at >= c.limit:
        return None
    if c.answer is None:
        return at
    yield answered(c, at)
    return None


def _after_turn_end(  # noqa: C901, PLR0912 - one branch per transition
    c: TurnRun, at: int
) -> Iterator[Step]:
    """Run the buffer and, for a disconnected player, the grace period."""
    turn_end, has_returned, times_away = at, False, 0
    c.settled = c.end + seconds(c.room["buffer_seconds"])
    c.last = c.settled + _length(c, at)
    c.state = "buffer" if c.settled > c.end else "disconnection_grace"
    if c.state != "buffer":
        _begin(c, at, turn_end)
        times_away = 1
    c.end = c.settled if c.state == "buffer" else c.last
    yield c.step(at)
    while True:
        while (h := c.next()) is not None:
            yield from c.take(h)
            if h.event.type == "table.resumed":
                continue
            new = _where(c, h, turn_end)
            if new == c.state:
                continue
            if new != "buffer":
                _begin(c, h.at, turn_end)
            if new == "returned" and not has_returned:
                c.last, has_returned = c.room.after_return(c.clock(h.at), c.last), True
            if new == "disconnection_grace":
                most = c.room["grace_uses_per_turn"]
                if most is not None and times_away >= most:
                    c.last = c.clock(h.at)
                times_away += 1
            c.state, c.end = new, c.settled if new == "buffer" else c.last
            yield c.step(h.at, h)
        over = c.until()
        if over is None or over >= c.limit:
            return
        if c.answer is not None:
            yield answered(c, over)
        elif c.state == "returned":
            yield silent(c, over, left=False)
        elif c.state == "disconnection_grace":
            yield grace_over(c, over, "grace-expired")
        elif presence.connected(c.past, c.turn, c.known(over), turn_end):
            yield silent(c, over, left=True)
        else:
            _begin(c, over, turn_end)
            c.state, c.end, times_away = "disconnection_grace", c.last, 1
            yield c.step(over)
            continue
        return


def _where(c: TurnRun, h: Arrival, turn_end: int) -> str:
    """Return the state after an event that arrives once the turn time has expired."""
    reports = c.mine[: c.mine.index(h) + 1]
    if c.clock(h.at) <= c.settled and presence.connected(c.past, c.turn, reports, turn_end):
        return "buffer"
    if presence.connected(c.past, c.turn, reports):
        return "returned"
    return "buffer" if c.state == "buffer" else "disconnection_grace"


def _length(c: TurnRun, at: int) -> int:
    """Return how long the grace is that counts from the turn end."""
    account = account_of(c, c.known(at)[-1].n)
    ladder, most = c.room.grace(c.turn.event.data), c.room["grace_uses_per_hand"]
    if most is not None and account.turns_in_hand[c.hand] >= most:
        return 0
    return ladder if c.room["budget"] is None else min(
        ladder, account.budget_left(c.hand)
    )  # fmt: skip


def _from_loss(c: TurnRun, reports: list[Arrival], turn_end: int) -> tuple[int, int]:
    """Return from when and until when a grace lasts that counts from the loss."""
    lost = presence.lost(c.past, c.turn, reports, turn_end)
    loss = turns.begins(c.past, c.turn) if lost is None else lost.since
    account = account_of(c, reports[-1].n)
    start = c.clock_at(max(loss, account.charged_to))
    end = c.clock_at(loss) + c.room.grace(c.turn.event.data)
    if c.room["budget"] is not None:
        end = min(end, start + account.budget_left(c.hand))
    return start, end


def _begin(c: TurnRun, at: int, turn_end: int) -> None:
    """Start the grace period unless it has already started."""
    if c.charged_from is not None:
        return
    c.charged_from = c.settled
    if c.room["grace_starts_at"] == "disconnect":
        start, end = _from_loss(c, c.known(at), turn_end)
        c.charged_from, c.last = start, max(end, c.clock(at))


def is_used_up(c: TurnRun, at: int) -> bool:
    """Whether nothing of the grace is left at the turn end."""
    account = account_of(c, c.known(at)[-1].n)
    most = c.room["grace_uses_per_hand"]
    if most is not None and account.turns_in_hand[c.hand] >= most:
        return True
    if c.room["grace_starts_at"] == "disconnect":
        return _from_loss(c, c.known(at), at)[1] <= at
    return c.room["budget"] is not None and not account.budget_left(c.hand)


def used_up(c: TurnRun, at: int) -> list[Entry]:
    """Return the charge for a grace period that expired before the turn end."""
    if c.room["grace_starts_at"] != "disconnect":
        return []
    account = account_of(c, c.known(at)[-1].n)
    most = c.room["grace_uses_per_hand"]
    if most is not None and account.turns_in_hand[c.hand] >= most:
        return []  # none was his
    c.charged_from, c.last = _from_loss(c, c.known(at), at)
    taken = [replace(one, what="time lost") for one in c.charge((c.known(at)[-1].n, 3), at)]
    c.charged_from = None
    return taken


def was_away_before(c: TurnRun, at: int) -> bool:
    """Whether disconnecting before the turn forfeits the grace period."""
    known = c.known(at)
    back = [one.since for one in presence.sessions(c.past, c.turn, known) if one.is_live]
    lost = presence.lost(c.past, c.turn, known)
    latest = max([*back, *([lost.since] if lost else [])], default=0)
    is_since = latest > turns.begins(c.past, c.turn)
    return c.room["disconnected_before_turn"] == "no_grace" and not is_since


def decided(
    c: TurnRun, at: int, what: str, rule: str,
    card: str | None = None,
) -> Step:  # fmt: skip
    """Return a decision, and enter in the account what goes with it."""
    known = c.known(at)
    order = (known[-1].n, 3)
    connected, used = presence.connected(c.past, c.turn, known), c.bank_used(at)
    c.state = "auto_action"
    c.ledger += c.charge(order, at)
    if what == "all_in":
        c.ledger.append(Entry(order, "all in", c.player, c.hand, end=at))
    advice: tuple[tuple[str, int, int], ...] = ()
    if not connected or rule == "away-status":
        account = account_of(c, order[0])
        advice = tuple(account.advise(c.hand))
        c.ledger.append(Entry(order, "decided", c.player, c.hand))
    return Step(at, c.name, "auto_action", None, (what, rule, card), connected, used, advice)


def left_to_engine(c: TurnRun, at: int) -> Step:
    """Nothing is decided: the turn is the engine's."""
    used, c.state = c.bank_used(at), "idle"
    return Step(at, c.name, "idle", bank_used=used)


def discarded(c: TurnRun, at: int) -> Step:
    """Return which card is discarded."""
    chosen = chosen_card(c.past, c.turn, c.known(at))
    if chosen is None:
        return decided(c, at, "discard", "rightmost-card", c.turn.event.data["cards"][-1])
    return decided(c, at, "discard", "chosen-card", chosen)


def plain(c: TurnRun, at: int) -> Step:
    """Return the decision for a bring-in or a draw."""
    return decided(c, at, *PLAIN[c.turn.event.data["kind"]])


def answered(c: TurnRun, at: int) -> Step:
    """Return the decision for a player who is marked away."""
    d = c.turn.event.data
    kind = d.get("kind", "betting")
    if kind == "discard":
        return discarded(c, at)
    if kind != "betting":
        return plain(c, at)
    checks = not money(d["to_call"]) and c.room["away_status"] == "check_else_fold"
    return decided(c, at, "check" if checks else "fold", "away-status")


def silent(c: TurnRun, at: int, *, left: bool) -> Step:
    """Time out a connected player. With `left`, the policy may defer to the engine."""
    if left and c.room["on_connected_timeout"] == "engine":
        return left_to_engine(c, at)
    what = "fold" if money(c.turn.event.data["to_call"]) else "check"
    return decided(c, at, what, "turn-timeout")


def at_once(c: TurnRun, at: int) -> tuple[str, str]:
    """Return the action and rule for a disconnected player with no grace period."""
    d = c.turn.event.data
    if not money(d["to_call"]):
        takes = c.room["free_check"] != "never"
        return ("check", "check-available") if takes else ("fold", "no-free-check")
    if c.room.grace_follows(d):
        return "fold", "away-before-turn"
    if c.room["grace"]:
        return "fold", "nothing-in-pot"
    is_protected = _is_protected(c, at)
    return ("all_in", "all-in-protected") if is_protected else ("fold", "no-grace")


def grace_over(c: TurnRun, at: int, rule: str) -> Step:
    """Return the decision after an expired or exhausted grace period."""
    what = ("check", "check-after-grace")
    if money(c.turn.event.data["to_call"]):
        is_protected = _is_protected(c, at)
        what = ("all_in", "all-in-protected") if is_protected else ("fold", rule)
    elif c.room["free_check"] == "never":
        what = ("fold", "no-free-check")
    return decided(c, at, *what)


def _is_protected(c: TurnRun, at: int) -> bool:
    """Whether all-in protection applies."""
    d, protection = c.turn.event.data, c.room["all_in_protection"]
    if protection is None or not c.room.mine(d):
        return False
    known = c.known(at)
    lost = presence.lost(c.past, c.turn, known)
    if lost is not None and lost.reason in protection.get("not_for_reasons", ()):
        return False
    used = len(account_of(c, known[-1].n).protected)
    return bool(d.get("protection_left", protection["uses"] - used) > 0)
