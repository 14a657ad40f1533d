"""Replay each turn through its time bank, buffer and grace period to the expected decision.

The buffer is a short wait for delayed events before the grace period.
"""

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
    LedgerEntry,
    Step,
    TurnRun,
    chosen_card,
    compute_account,
    consecutive_limit,
    is_left_to_engine,
    start_run,
)

FORCED_ACTIONS = {"bring_in": ("post", "bring-in-posted"), "draw": ("stand_pat", "stood-pat")}


def steps(history: History, table: str, seat: int, until: int) -> list[Step]:
    """Return a seat's state changes, including the deadlines strictly before `until`."""
    changes: list[Step] = []
    ledger: list[LedgerEntry] = []
    for turn in turns.opened_turns(history, table, seat):
        end = turns.closing_event(history, turn)
        run = start_run(history, turn, end)
        run.limit = until if end is None else min(end.at, until)
        run.ledger = ledger
        changes += _replay_turn(run)
        if end is None or run.state == "idle":
            continue
        bank_used = None if run.state == "auto_action" else run.bank_used(end.at)
        if end.event.type == "turn.acted" and end.event.data.get("by", "player") == "player":
            ledger.append(LedgerEntry((end.index, 1), "acted", run.player, run.hand))
        if bank_used is not None:
            ledger.extend(run.charge((end.index, 1), end.at))
        changes.append(
            Step(end.at, run.turn_id, "idle", bank_used=bank_used, event_index=end.index)
        )
    return changes


def _replay_turn(run: TurnRun) -> Iterator[Step]:
    yield run.step(run.turn.at, run.turn)
    yield from _run_turn_time(run)


def _run_turn_time(run: TurnRun) -> Iterator[Step]:
    payload = run.turn.event.data
    kind = payload.get("kind", "betting")
    if (at := (yield from _run_to_deadline(run))) is None:
        return
    if kind == "discard":
        engine_decides = is_left_to_engine(run.history, run.turn)
        yield leave_to_engine(run, at) if engine_decides else decide_discard(run, at)
        return
    disconnected = not presence.connected(run.history, run.turn, run.known(at), at)
    has_bank = run.bank and run.state == "acting"
    if has_bank and (not disconnected or run.config.bank_runs_while_disconnected(payload)):
        run.state, run.bank_start, run.end = "time_bank", run.end, run.end + run.bank
        yield run.step(at)
        if (at := (yield from _run_to_deadline(run))) is None:
            return
        disconnected = not presence.connected(run.history, run.turn, run.known(at), at)
    if kind != "betting":
        engine_decides = not disconnected and run.config["on_connected_timeout"] == "engine"
        yield leave_to_engine(run, at) if engine_decides else decide_forced_action(run, at)
        return
    qualifies = run.config.qualifies_for_grace(payload)
    if not disconnected and not _waits_for_report(run, at):
        yield time_out_connected(run, at, may_defer=True)
    elif disconnected and not (qualifies and not forfeits_grace(run, at)):
        yield decide(run, at, *action_without_grace(run, at))
    elif disconnected and is_used_up(run, at):
        run.ledger += charge_used_up(run, at)
        yield decide_after_grace(run, at, "grace-used-up")
    else:
        yield from _run_buffer(run, at, disconnected=disconnected)


def _run_to_deadline(run: TurnRun) -> Generator[Step, None, int | None]:
    """Replay events up to the state's deadline. Return it, or None if it does not expire."""
    while (item := run.pop_event()) is not None:
        yield from run.apply(item)
        minimum = seconds(run.config["min_seconds_after_return"])
        if minimum and presence.is_reconnect(run.history, run.turn, run.replayed_events()):
            run.minimum_end = run.clock(item.at) + minimum
    return (yield from _expire(run))


def _expire(run: TurnRun) -> Generator[Step, None, int | None]:
    at = run.until()
    if at is None or at >= run.limit:
        return None
    if run.away_action_at is None:
        return at
    yield decide_marked_away(run, at)
    return None


def _report_wait(run: TurnRun) -> int:
    buffer = run.config["buffer_seconds"] if run.config["buffer_for"] == "everyone" else 0
    return seconds(max(buffer, run.config["disconnect_report_seconds"]))


def _has_grace(run: TurnRun, at: int) -> bool:
    return run.config.qualifies_for_grace(run.turn.event.data) and _grace_duration(run, at) > 0


def _waits_for_report(run: TurnRun, at: int) -> bool:
    """Whether a player who appears connected at the turn end enters the buffer."""
    if not _report_wait(run):
        return _has_grace(run, at) and run.minimum_end > run.end
    faces_bet = money(run.turn.event.data["to_call"]) > 0
    return _has_grace(run, at) or (faces_bet and _is_protected(run, at, []))


def _run_buffer(run: TurnRun, at: int, *, disconnected: bool) -> Iterator[Step]:
    """Run the buffer, or the wait for a disconnect report, and whatever follows it."""
    history, turn, buffer = run.history, run.turn, seconds(run.config["buffer_seconds"])
    has_grace = disconnected or _has_grace(run, at)
    # The reports that first showed a disconnect. Empty if there was only a reconnect.
    evidence = run.known(at) if disconnected else None
    run.ended_at, run.timer_end, run.state = at, run.end, "buffer"
    run.grace_end = run.end + buffer + (_grace_duration(run, at) if has_grace else 0)
    run.end += buffer if disconnected else _report_wait(run)
    if evidence and not buffer:
        yield from _start_grace(run, at, evidence)
        return
    yield run.step(at)
    while (item := run.pop_event()) is not None:
        yield from run.apply(item)
        if run.state != "buffer":
            yield from _run_turn_time(run)
            return
        reports = run.replayed_events()
        if not evidence and presence.opens_session(history, turn, reports):
            evidence = []
        elif not evidence and not presence.connected(history, turn, reports, at):
            evidence = reports
        may_start = not buffer or presence.connected(history, turn, reports)
        if has_grace and evidence is not None and may_start and _is_report(item):
            yield from _start_grace(run, item.at, evidence, item)
            return
    if (deadline := (yield from _expire(run))) is not None:
        yield from _end_buffer(run, deadline, evidence, has_grace=has_grace)


def _end_buffer(
    run: TurnRun, at: int, evidence: list[Arrival] | None, *, has_grace: bool
) -> Iterator[Step]:
    if evidence is None and has_grace and run.minimum_end > run.end:
        connected = presence.connected(run.history, run.turn, run.known(at), at)
        run.state, run.has_returned = "returned" if connected else "disconnection_grace", True
        run.end = run.grace_end = run.minimum_end
        yield run.step(at)
        yield from _run_grace(run)
    elif evidence is None:
        yield time_out_connected(run, at, may_defer=True)
    elif has_grace:
        yield from _start_grace(run, at, evidence)
    elif _is_protected(run, at, [item for item in evidence if item.time <= run.ended_at]):
        yield decide(run, at, "all_in", "all-in-protected")
    else:
        yield decide(run, at, "fold", "grace-used-up" if run.config["grace"] else "no-grace")


def _start_grace(
    run: TurnRun, at: int, evidence: list[Arrival], cause: Arrival | None = None
) -> Iterator[Step]:
    run.charged_from = run.timer_end + seconds(run.config["buffer_seconds"])
    if run.config["grace_starts_at"] == "disconnect":
        run.charged_from, end = _grace_from_disconnect(run, evidence, run.ended_at)
        run.grace_end = max(end, run.clock(at))
    if cause and presence.connected(run.history, run.turn, run.replayed_events()):
        _reconnect(run, cause)
    else:
        run.state, run.disconnects = "disconnection_grace", 1
        run.end = run.grace_end = max(run.grace_end, run.clock(at))
    yield run.step(at, cause)
    yield from _run_grace(run)


def _run_grace(run: TurnRun) -> Iterator[Step]:
    while (item := run.pop_event()) is not None:
        yield from run.apply(item)
        connected = presence.connected(run.history, run.turn, run.replayed_events())
        is_new = presence.opens_session(run.history, run.turn, run.replayed_events())
        if is_new and run.state == "returned":
            previous_end = run.end
            _reconnect(run, item)
            if run.end != previous_end:
                yield run.step(item.at, item)
        if not _is_report(item) or connected == (run.state == "returned"):
            continue
        if connected:
            _reconnect(run, item)
        else:
            limit = run.config["grace_uses_per_turn"]
            if limit is not None and run.disconnects >= limit:
                run.grace_end = run.clock(item.at)
            run.state, run.end = "disconnection_grace", run.grace_end
            run.disconnects += 1
        yield run.step(item.at, item)
    if (at := (yield from _expire(run))) is None:
        return
    if run.state == "returned":
        yield time_out_connected(run, at, may_defer=False)
    else:
        yield decide_after_grace(run, at, "grace-expired")


def _is_report(item: Arrival) -> bool:
    return item.event.type.startswith(("player.connected", "player.disconnected", "gateway."))


def _reconnect(run: TurnRun, item: Arrival) -> None:
    if not run.has_returned:
        end = run.config.deadline_after_reconnect(run.clock(item.at), run.grace_end)
        run.end = max(end, run.end) if run.state in ("buffer", "returned") else end
        if item.time > run.ended_at or run.end > run.grace_end:
            run.has_returned, run.grace_end = True, run.end
    run.state = "returned"


def _grace_duration(run: TurnRun, at: int) -> int:
    """Return the length of a grace period that starts at the turn end."""
    account = compute_account(run, run.known(at)[-1].index)
    duration, limit = run.config.grace(run.turn.event.data), run.config["grace_uses_per_hand"]
    if limit is not None and account.turns_in_hand[run.hand] >= limit:
        return 0
    if (longest := consecutive_limit(run, at)) is not None:
        duration = min(duration, longest)
    return duration if run.config["budget"] is None else min(
        duration, account.budget_left(run.hand)
    )  # fmt: skip


def _grace_from_disconnect(run: TurnRun, reports: list[Arrival], turn_end: int) -> tuple[int, int]:
    """Return the charged start and the end of a grace period that starts at the disconnect."""
    disconnect = presence.last_disconnect(run.history, run.turn, reports, turn_end)
    assumed = turns.start_time(run.history, run.turn) if reports else turn_end
    disconnected_at = assumed if disconnect is None else disconnect.since
    account = compute_account(run, run.known(turn_end)[-1].index)
    start = run.clock_at(max(disconnected_at, account.charged_until))
    end = run.clock_at(disconnected_at) + run.config.grace(run.turn.event.data)
    if run.config["budget"] is not None:
        end = min(end, start + account.budget_left(run.hand))
    return start, end


def is_used_up(run: TurnRun, at: int) -> bool:
    """Whether no grace time is left at the turn end."""
    if consecutive_limit(run, at) == 0:
        return True
    account = compute_account(run, run.known(at)[-1].index)
    limit = run.config["grace_uses_per_hand"]
    if limit is not None and account.turns_in_hand[run.hand] >= limit:
        return True
    if run.config["grace_starts_at"] == "disconnect":
        return _grace_from_disconnect(run, run.known(at), at)[1] <= at
    return run.config["budget"] is not None and not account.budget_left(run.hand)


def charge_used_up(run: TurnRun, at: int) -> list[LedgerEntry]:
    """Return the charge for a grace period that expired before the turn end."""
    if run.config["grace_starts_at"] != "disconnect":
        return []
    account = compute_account(run, run.known(at)[-1].index)
    limit = run.config["grace_uses_per_hand"]
    if limit is not None and account.turns_in_hand[run.hand] >= limit:
        return []  # the player had no grace period
    run.charged_from, run.grace_end = _grace_from_disconnect(run, run.known(at), at)
    entries = [
        replace(entry, kind="grace before turn end")
        for entry in run.charge((run.known(at)[-1].index, 3), at)
    ]
    run.charged_from = None
    return entries


def forfeits_grace(run: TurnRun, at: int) -> bool:
    """Whether disconnecting before the turn forfeits the grace period."""
    known = run.known(at)
    connect_times = [
        session.since
        for session in presence.sessions(run.history, run.turn, known)
        if session.is_live
    ]
    disconnect = presence.last_disconnect(run.history, run.turn, known)
    latest = max([*connect_times, *([disconnect.since] if disconnect else [])], default=0)
    changed_during_turn = latest > turns.start_time(run.history, run.turn)
    return run.config["disconnected_before_turn"] == "no_grace" and not changed_during_turn


def decide(
    run: TurnRun, at: int, action: str, rule: str,
    card: str | None = None,
) -> Step:  # fmt: skip
    """Return a decision and record its charges in the ledger."""
    known = run.known(at)
    order = (known[-1].index, 3)
    connected, used = presence.connected(run.history, run.turn, known), run.bank_used(at)
    run.state = "auto_action"
    run.ledger += run.charge(order, at)
    if action == "all_in":
        run.ledger.append(LedgerEntry(order, "all in", run.player, run.hand, end=at))
    if not connected:
        run.ledger.append(LedgerEntry(order, "missed", run.player, run.hand, end=at))
    advice: tuple[tuple[str, int, int], ...] = ()
    if not connected or rule == "away-status":
        account = compute_account(run, order[0])
        advice = tuple(account.advise(run.hand))
        run.ledger.append(LedgerEntry(order, "decided", run.player, run.hand))
    return Step(at, run.turn_id, "auto_action", None, (action, rule, card), connected, used, advice)


def leave_to_engine(run: TurnRun, at: int) -> Step:
    """Close the turn without a decision."""
    used, run.state = run.bank_used(at), "idle"
    return Step(at, run.turn_id, "idle", bank_used=used)


def decide_discard(run: TurnRun, at: int) -> Step:
    """Return the decision for a discard."""
    chosen = chosen_card(run.history, run.turn, run.known(at))
    if chosen is None:
        return decide(run, at, "discard", "rightmost-card", run.turn.event.data["cards"][-1])
    return decide(run, at, "discard", "chosen-card", chosen)


def decide_forced_action(run: TurnRun, at: int) -> Step:
    """Return the decision for a bring-in or a draw."""
    return decide(run, at, *FORCED_ACTIONS[run.turn.event.data["kind"]])


def decide_marked_away(run: TurnRun, at: int) -> Step:
    """Return the decision for a player who is marked away."""
    payload = run.turn.event.data
    kind = payload.get("kind", "betting")
    if kind == "discard":
        return decide_discard(run, at)
    if kind != "betting":
        return decide_forced_action(run, at)
    may_check = not money(payload["to_call"]) and run.config["away_status"] == "check_else_fold"
    return decide(run, at, "check" if may_check else "fold", "away-status")


def time_out_connected(run: TurnRun, at: int, *, may_defer: bool) -> Step:
    """Time out a connected player. With `may_defer`, the policy can leave it to the engine."""
    if may_defer and run.config["on_connected_timeout"] == "engine":
        return leave_to_engine(run, at)
    action = "fold" if money(run.turn.event.data["to_call"]) else "check"
    return decide(run, at, action, "turn-timeout")


def action_without_grace(run: TurnRun, at: int) -> tuple[str, str]:
    """Return the action and rule for a disconnected player with no grace period."""
    payload = run.turn.event.data
    if not money(payload["to_call"]):
        may_check = run.config["free_check"] != "never"
        return ("check", "check-available") if may_check else ("fold", "no-free-check")
    if run.config.qualifies_for_grace(payload):
        return "fold", "away-before-turn"
    if run.config["grace"]:
        return "fold", "nothing-in-pot"
    is_protected = _is_protected(run, at, run.known(at))
    return ("all_in", "all-in-protected") if is_protected else ("fold", "no-grace")


def decide_after_grace(run: TurnRun, at: int, rule: str) -> Step:
    """Return the decision after an expired or exhausted grace period."""
    decision = ("check", "check-after-grace")
    if money(run.turn.event.data["to_call"]):
        is_protected = _is_protected(run, at, run.known(at))
        decision = ("all_in", "all-in-protected") if is_protected else ("fold", rule)
    elif run.config["free_check"] == "never":
        decision = ("fold", "no-free-check")
    return decide(run, at, *decision)


def _is_protected(run: TurnRun, at: int, reports: list[Arrival]) -> bool:
    """Whether all-in protection applies."""
    payload, protection = run.turn.event.data, run.config["all_in_protection"]
    if protection is None or not run.config.contribution(payload):
        return False
    known = run.known(at)
    disconnect = presence.last_disconnect(run.history, run.turn, reports)
    if disconnect is not None and disconnect.reason in protection.get("not_for_reasons", ()):
        return False
    used = len(compute_account(run, known[-1].index).protected)
    return bool(payload.get("protection_left", protection["uses"] - used) > 0)
