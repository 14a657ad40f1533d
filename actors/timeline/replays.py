"""Recognize a turn that is played again.

An engine can crash, or its save can fail, after it has reported a turn's action. That engine or its
successor then starts the turn again with a new turn id. That new turn is a *replay*. Without a link
between the two, the archive would show a fold that did not stand, or blame a player whose call was
lost for timing out.

So a seat remembers its last turn. A replay's timeline names that turn, and both are recorded.
A short record announces the replay as soon as it starts, because its timeline can take minutes.
`actors.archive.turns` follows the link when it loads the earlier turn.

If both turns have a `step`, the later one is a replay if its step is the same. Without steps,
`_guess_replay` compares their amounts. It also does so for a refused start with the same step,
because that may belong to a new hand that has reused the id. And it does so for any step after an
automatic fold, because an undo gives the turn a new step.
"""

from collections.abc import Iterator, Mapping
from decimal import Decimal
from functools import lru_cache
from typing import Any, Final, NamedTuple

from msgspec import to_builtins
from msgspec.structs import replace

from actors.contract import audit
from actors.timeline.timeline import EventEntry, JsonEntry, Timeline, TransitionEntry, optional_time
from statecharts.admission import Admission
from statecharts.base.digests import checksum32, digest64, digest128
from statecharts.base.states import State, Trigger
from statecharts.base.time import MILLISECOND, from_rfc3339, to_rfc3339
from statecharts.machine import Outcome
from statecharts.messages.events import Event
from statecharts.messages.outputs import to_cloudevent
from statecharts.messages.payloads import TurnActed
from statecharts.model.presence import Presence
from statecharts.model.step import Change
from statecharts.model.stored import Stored
from statecharts.policies.rules import Action, is_name_of

TYPE: Final = "seatwarden.turn.replay.v1"
_SITUATION_FIELDS = ("street", "to_call", "contributed", "pots")
_ACTED = Admission.ACTED.id


class Unrecorded(Stored, frozen=True):
    """What is needed to write the record of an uneventful turn afterwards.

    Keeping its whole timeline would make the journal store that again for every ordinary turn.
    """

    policy: tuple[str, str]
    entry_count: int
    state: str
    transition: str
    arrival: int
    turn_time_ms: int
    elapsed_ms: int


class LastTurn(Stored, frozen=True):
    """A seat's last turn. Some ids are digests. The defaults describe a fold."""

    turn_id: str
    started_at: int
    hand: int
    player: int
    situation: int
    """A hash of the betting round, the amounts and any cards in the turn's start."""
    is_final: bool
    """Whether the player can have no further turn in the hand, unless their fold is undone.

    That is not certain if the engine has reported no action. The player may have called just before
    the decision, and the report of that call may have been lost. Their turn in the next betting
    round must not be taken for a replay, so a replay must then have the same `situation`.
    """
    engine: str | None = None
    """The engine that started the turn. None if even that engine's next turn can be a replay."""
    by: str | None = None
    action: str | None = Action.FOLD.value
    ended_at: int | None = None
    unrecorded: Unrecorded | None = None
    opened_us: int | None = None
    """When `engine` had opened the table, if that is known."""
    step: int | None = None
    may_be_undo: bool | None = None
    """If `action` is kept from an earlier turn, this is that field of the first link to it."""


class ReplayStart(NamedTuple):
    """The audit record that announces a replay. It has the ids of the earlier turn."""

    replay: Timeline
    earlier: audit.EarlierTurn
    at: int

    def as_json(self) -> dict[str, Any]:
        """Return the CloudEvent, as JSON types."""
        replay = self.replay
        data = audit.ReplayData(
            table_id=replay.table_id,
            seat=replay.seat,
            hand_id=replay.hand_id,
            turn_id=self.earlier.turn_id,
            player_id=replay.player_id,
            started_at=self.earlier.started_at,
            replay=audit.TurnLink(turn_id=replay.turn_id, started_at=to_rfc3339(replay.started_at)),
        )
        id_ = digest128(TYPE, replay.table_id, replay.seat, replay.turn_id, replay.started_at)
        subject = f"{replay.table_id}/{replay.seat}"
        return to_cloudevent(TYPE, id_, self.at, subject, to_builtins(data))


def follow_ending(timeline: Timeline) -> LastTurn:
    """Return what a seat must remember of a turn that was decided, closed or left to the engine."""
    decision, acted = _find_ending(timeline)
    if timeline.start_fields.get("shadow"):
        decision = None
    if acted:
        by = acted.payload.get("by")
        action = acted.payload.get("action")
        if action is None and decision and by == "decision":
            action = decision["action"]
        last = _remember(timeline, by, action, acted.effective_time, is_confirmed=True)
        # Without a step, the guess about the next turn must see an automatic check.
        if by == "player" or not (last.step or last.is_final):
            return last
    else:
        action = decision["action"] if decision else None
        last = _remember(timeline, None, action, None, is_confirmed=False)

    if link := timeline.replay_of:
        # Another failure may undo the replay too. Keep the action that was lost at first.
        last = replace(last, engine=None)
        if link.by == "player" and link.ended_at:
            ended_at = from_rfc3339(link.ended_at)
            last = replace(last, by=link.by, action=link.action, ended_at=ended_at)
            last = replace(last, may_be_undo=link.may_be_undo)
    return last


def follow_uneventful(timeline: Timeline, outcome: Outcome) -> LastTurn:
    """Return what a seat must remember of a turn that a step closes without a record."""
    turn = outcome.before.turn
    assert turn is not None and isinstance(outcome.cause, Event)  # noqa: S101, PT018 - an action
    closing = next(effect for effect in outcome.effects if isinstance(effect, Change))
    unrecorded = Unrecorded(
        policy=timeline.policy,
        entry_count=len(timeline.entries),
        state=closing.source.value,
        transition=closing.transition,
        arrival=outcome.at,
        turn_time_ms=turn.end // MILLISECOND,
        elapsed_ms=max(0, turn.clock.reading(outcome.date)) // MILLISECOND,
    )
    action = outcome.cause.payload(TurnActed).action
    return _remember(
        timeline, "player", action, outcome.date, is_confirmed=True, unrecorded=unrecorded
    )


def _remember(
    timeline: Timeline,
    by: str | None,
    action: str | None,
    ended_at: int | None,
    *,
    is_confirmed: bool,
    unrecorded: Unrecorded | None = None,
) -> LastTurn:
    is_fold = _is_fold(action)
    # After a player's ordinary fold, the same engine's next turn may show only that it reuses hand
    # ids. Always linking the two would record nearly every turn of such an engine.
    engine = None if is_fold and unrecorded is None else _find_engine(timeline)
    return LastTurn(
        turn_id=timeline.turn_id,
        started_at=timeline.started_at,
        hand=digest64(timeline.hand_id),
        player=digest64(timeline.player_id),
        situation=_hash_situation(timeline),
        is_final=is_fold and is_confirmed,
        engine=engine,
        by=by,
        action=action,
        ended_at=ended_at,
        unrecorded=unrecorded,
        opened_us=timeline.opened_us,
        step=_hash_step(timeline),
    )


@lru_cache(maxsize=64)  # An engine has few names for its actions.
def _is_fold(action: str | None) -> bool:
    return is_name_of(action or "", Action.FOLD)


def mark_replay(timeline: Timeline, last: LastTurn | None, *, is_refused: bool = False) -> Timeline:
    """Return a new turn's timeline, which names `last` if the turn is or may be a replay of it.

    Args:
        timeline: The timeline, with the entry of its start unless that was lost.
        last: The turn that the seat remembers, if any.
        is_refused: Whether the turn's start was refused. It may then be a delayed start of an
            earlier turn, or belong to a new hand that has reused the id.
    """
    if last is None:
        return timeline
    is_same_hand = last.hand == digest64(timeline.hand_id)
    is_same_player = last.player == digest64(timeline.player_id)
    if not (is_same_hand and is_same_player and timeline.started_at > last.started_at):
        return timeline
    step = _hash_step(timeline)
    if step is None or last.step is None or (is_refused and step == last.step):
        return _guess_replay(timeline, last, is_refused=is_refused)
    if step != last.step:
        # Whatever its step, a turn after an automatic fold shows that the fold did not stand.
        is_undo = _was_folded_automatically(last)
        return _guess_replay(timeline, last, is_refused=is_refused) if is_undo else timeline
    # An engine may cancel a turn and start it again, which is no failure, and loses no action.
    if last.ended_at is None and _has_same_opening(timeline, last):
        return timeline
    return replace(timeline, replay_of=_link_to(last, may_be_undo=False))


def _was_folded_automatically(last: LastTurn) -> bool:
    has_earlier_action = last.may_be_undo is not None  # `by` is then that of the earlier turn.
    return last.is_final and (last.by != "player" or has_earlier_action)


def _link_to(last: LastTurn, *, may_be_undo: bool) -> audit.EarlierTurn:
    return audit.EarlierTurn(
        turn_id=last.turn_id,
        started_at=to_rfc3339(last.started_at),
        by=last.by,
        action=last.action,
        ended_at=optional_time(last.ended_at),
        may_be_undo=may_be_undo if last.may_be_undo is None else last.may_be_undo,
    )


def _guess_replay(timeline: Timeline, last: LastTurn, *, is_refused: bool) -> Timeline:
    """Do the work of `mark_replay` for two turns of one hand and player, ignoring any steps."""
    # Within one opening, only a table's loop repeats a turn, whose action it has failed to save.
    has_same_opening = _has_same_opening(timeline, last)
    may_be_unsaved = last.opened_us and last.ended_at and not is_refused
    if has_same_opening and not may_be_unsaved:
        return timeline

    link = _link_to(last, may_be_undo=not _shows_restart(timeline, last))
    if last.is_final and not (is_refused or has_same_opening):
        return replace(timeline, replay_of=link)
    start = timeline.start_fields
    # After a round of checks, the next round begins with the same amounts, and only `street`
    # differs. An engine may give two rounds one name, such as "postflop". Linking those without a
    # restart would make an ordinary check before a timeout a lost action, which a room refunds.
    may_be_next_round = _may_have_checked(timeline, last)
    is_same_situation = start and last.situation == _hash_situation(timeline)
    if not is_same_situation or (may_be_next_round and has_same_opening):
        return timeline
    if may_be_next_round and not start.get("street"):
        return replace(timeline, follows=link)
    return replace(timeline, replay_of=link)


def _may_have_checked(timeline: Timeline, last: LastTurn) -> bool:
    """Return whether a check can explain why two turns have the same amounts and cards."""
    has_bet = any(is_name_of(last.action or "", name) for name in ("bet", "raise", Action.FOLD))
    return not (has_bet or timeline.cards or Decimal(timeline.start_fields.get("to_call", 0)))


def _has_same_opening(timeline: Timeline, last: LastTurn) -> bool:
    """Return whether one engine has run the table without a break since the seat's last turn."""
    return last.engine is not None and not _shows_restart(timeline, last)


def _shows_restart(timeline: Timeline, last: LastTurn) -> bool:
    """Return whether the table is known to have been opened again since the seat's last turn."""
    if last.opened_us and timeline.opened_us and last.opened_us != timeline.opened_us:
        return True
    return last.engine not in (None, _find_engine(timeline))


def rebuild_record(last: LastTurn | None, later: Timeline) -> Iterator[Timeline]:
    """Yield the record of the turn to which a later turn is linked, if it has none yet.

    The record has only the player's action. Its other entries count as omitted.
    """
    if last is None or last.unrecorded is None or not (later.replay_of or later.follows):
        return
    kept = last.unrecorded
    payload = {"turn_id": last.turn_id, "by": last.by}
    if last.action is not None:
        payload["action"] = last.action
    acted = EventEntry.reconstruct(
        Trigger.TURN_ACTED,
        _ACTED,
        payload,
        source=last.engine or "?",
        date=last.ended_at or kept.arrival,
        arrival=kept.arrival,
    )
    closing = TransitionEntry(
        at=kept.arrival,
        source=kept.state,
        target=State.IDLE,
        trigger=Trigger.TURN_ACTED,
        until=None,
        transition=kept.transition,
        presence=Presence.CONNECTED,
        processed_at=None,
    )
    yield Timeline(
        table_id=later.table_id,
        seat=later.seat,
        turn_id=last.turn_id,
        hand_id=later.hand_id,
        player_id=later.player_id,
        started_at=last.started_at,
        policy=kept.policy,
        entries=(acted, closing),
        omitted=kept.entry_count,
        facts=replace(audit.NO_FACTS, turn_time_ms=kept.turn_time_ms, elapsed_ms=kept.elapsed_ms),
        at=kept.arrival,
    )


def _find_ending(timeline: Timeline) -> tuple[Mapping[str, Any] | None, EventEntry | None]:
    """Return the decision, and the engine's report of the turn's action."""
    decision = None
    for entry in timeline.entries:
        if isinstance(entry, EventEntry):
            if entry.transition == _ACTED and entry.payload["turn_id"] == timeline.turn_id:
                return decision, entry
        elif isinstance(entry, JsonEntry) and entry.kind == "decision":
            decision = entry.fields
    return decision, None


def _find_engine(timeline: Timeline) -> str:
    start = timeline.start
    return start.source if start else "?"


def _hash_step(timeline: Timeline) -> int | None:
    step = timeline.start_fields.get("step")
    # An engine may name its discards only by their seat. Two in a row then differ in their cards.
    return digest64(" ".join([step, *sorted(timeline.cards)])) if step else None


def _hash_situation(timeline: Timeline) -> int:
    start = timeline.start_fields
    fields = [start.get(name) for name in _SITUATION_FIELDS]
    return checksum32([*fields, *sorted(timeline.cards)])
