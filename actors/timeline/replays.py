"""Recognize a turn that is played again after its fold.

An engine can crash after it has received a fold, but before it has saved that fold. Its successor
then starts the turn again, with a new turn id and the same hand id. That new turn is a *replay*. If
the player plays it in time, it would normally not be recorded, and the archive would show only a
fold that did not stand.

So a seat remembers its latest recorded fold. A replay's timeline names that fold, and is always
recorded. `actors.archive.turns` follows that link when it loads the fold.
"""

from collections.abc import Mapping
from typing import Any

from msgspec.structs import replace

from actors.contract import audit
from actors.timeline.timeline import EventEntry, JsonEntry, Timeline
from statecharts.admission import Admission
from statecharts.base.digests import checksum32, digest64
from statecharts.base.time import to_rfc3339
from statecharts.model.stored import Stored
from statecharts.policies.rules import Action, is_name_of

_SITUATION_FIELDS = ("street", "to_call", "contributed", "pots")
_ACTED = Admission.ACTED.id


class Fold(Stored, frozen=True):
    """A recorded turn that ended in a fold, or with a decision to fold. Some ids are digests."""

    turn_id: str
    started_at: int
    hand: int
    player: int
    situation: int
    """A hash of the betting round and the amounts in the turn's start."""
    is_certain: bool
    """Whether the player can have no further turn in the hand, unless the fold is undone.

    That is not certain if the engine has reported no action. The player may have called just before
    the decision, and the report of that call may have been lost. Their turn in the next betting
    round must not be taken for a replay, so a replay must then have the same `situation`.
    """


def follow_ending(fold: Fold | None, timeline: Timeline) -> Fold | None:
    """Return the fold that a seat must remember after a timeline has been recorded."""
    start = _find_start(timeline)
    decided_action, acted = _find_ending(timeline)
    is_decided = decided_action == Action.FOLD and not start.get("shadow")
    if acted is None:
        if not is_decided:
            # If this was a replay, another crash may have interrupted it, so keep its fold.
            return fold
    elif not _is_fold(acted.payload, is_decided=is_decided):
        return None
    return Fold(
        turn_id=timeline.turn_id,
        started_at=timeline.started_at,
        hand=digest64(timeline.hand_id),
        player=digest64(timeline.player_id),
        situation=_hash_situation(start),
        is_certain=acted is not None,
    )


def mark_replay(timeline: Timeline, fold: Fold | None, *, is_refused: bool = False) -> Timeline:
    """Return a new turn's timeline, which names `fold` if the turn is a replay of it.

    Args:
        timeline: The timeline, with the entry of its start unless that was lost.
        fold: The fold that the seat remembers, if any.
        is_refused: Whether the turn's start was refused. It may then be a delayed start of an
            earlier turn, or belong to a new hand that has reused the id.
    """
    if fold is None or timeline.started_at <= fold.started_at:
        return timeline
    if fold.hand != digest64(timeline.hand_id) or fold.player != digest64(timeline.player_id):
        return timeline
    is_certain = fold.is_certain and not is_refused
    if not is_certain and fold.situation != _hash_situation(_find_start(timeline)):
        return timeline
    link = audit.TurnLink(turn_id=fold.turn_id, started_at=to_rfc3339(fold.started_at))
    return replace(timeline, replay_of=dict(link))


def follow_start(fold: Fold | None, timeline: Timeline) -> Fold | None:
    """Return the fold that a seat must remember after a turn has started."""
    if fold is None or timeline.replay_of is None:
        return None
    # The player may call in the replay, so from now on a later turn proves nothing by itself.
    return replace(fold, situation=_hash_situation(_find_start(timeline)), is_certain=False)


def _is_fold(acted: Mapping[str, Any], *, is_decided: bool) -> bool:
    if action := acted.get("action"):
        return is_name_of(action, Action.FOLD)
    return is_decided and acted.get("by") == "decision"


def _find_ending(timeline: Timeline) -> tuple[str | None, EventEntry | None]:
    """Return the action that was decided, and the engine's report of the turn's action."""
    decided_action = None
    for entry in timeline.entries:
        if isinstance(entry, EventEntry):
            if entry.transition == _ACTED and entry.payload["turn_id"] == timeline.turn_id:
                return decided_action, entry
        elif isinstance(entry, JsonEntry) and entry.kind == "decision":
            decided_action = entry.fields["action"]
    return decided_action, None


def _find_start(timeline: Timeline) -> Mapping[str, Any]:
    """Return the recorded fields of a turn's start, which are empty if the start was lost."""
    if timeline.entries and isinstance(timeline.entries[0], EventEntry):
        return timeline.entries[0].payload
    return {}


def _hash_situation(start: Mapping[str, Any]) -> int:
    return checksum32([start.get(name) for name in _SITUATION_FIELDS])
