"""Compare the refund list and the replies of a random room with what really happened."""

import math
import shutil
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

from actors.archive import chain, queries, stories
from actors.archive.database import Archive
from actors.explain.reply import write_reply
from tests.simulation.random_room import incidents, statements
from tests.simulation.random_room.history import Incident, overlaps
from tests.support.archiver import new_archive
from tests.support.stories import to_record

ORDINARY_DAYS = (Incident.NONE, Incident.NIGHT, Incident.UNDOS)
MASS_LOSS = 10
"""The fewest players whose loss a gateway reports as a failure while other gateways have some."""
HOLD_SECONDS = statements.NOTICE_SECONDS + 1
"""How long after a proxy's failure a hold begins: its gateways notice, and send a heartbeat."""


def check_room(seed):
    """Play the room for a seed, and return its problems."""
    return list(find_problems(incidents.play(seed)))


def find_problems(history) -> Iterator[str]:
    """Yield each way in which the game, the list or a reply is wrong about the room."""
    recorded, listed = read_archive(history.records)
    for step in history.steps:
        losses = [listed[turn.id] for turn in step.turns if turn.id in listed]
        replies = {
            turn.id: write_reply(recorded[turn.id]) for turn in step.turns if turn.id in recorded
        }
        is_admitted = any("fault" in (reply or "") for reply in replies.values())
        is_certain = any(loss.is_certain for loss in losses)
        if (is_certain or is_admitted) and not is_harmed(step):
            yield f"{step.name}: unharmed, but the fault is certain: {losses} {replies}"
        if step.has_lost_click and not is_certain and not history.hides_repeats:
            yield f"{step.name}: the lost {step.choice} is not certain: {losses} {replies}"
        if losses and is_ordinary(history, step) and not find_reason_to_list(history, step):
            yield f"{step.name}: listed, although nothing has failed: {losses} {replies}"

        # An automatic check keeps the player in the hand.
        if step.is_victim and step.to_call and not find_unseen_failure(history):
            if not losses:
                yield f"{step.name}: the victim is not on the list: {replies}"
            if history.proxy_failure and not find_reason_to_fold(history, step):
                yield f"{step.name}: folded because of a failed proxy: {replies}"

        for turn in step.turns:
            for sentence in statements.find_untrue(replies.get(turn.id) or "", history, step, turn):
                yield f"{turn.id}: untrue: {sentence!r} in {replies[turn.id]!r}"


def is_harmed(step):
    """Return whether the player lost a click, a chance to act, or some of the published time."""
    if step.got_choice:
        return False
    last = step.turns[-1]
    is_short = last.end is not None and last.end - last.start < max(step.published_seconds) - 0.3
    return step.is_victim or step.clicked_at is not None or is_short


def is_ordinary(history, step):
    """Return whether the operator had neither failed nor deployed by the end of a step."""
    end = step.turns[-1].end or math.inf
    return history.incident in ORDINARY_DAYS and not overlaps(history.disruptions, 0, end + 9)


# -- The known limits, in the words of `deploy/docs/failures.md` and `explain.md`


def find_unseen_failure(history):
    """Name the limit by which a room's victims can be both folded and missing from the list."""
    if history.proxy_failure is None:
        return None
    if has_other_gateways(history) and history.most_behind_proxy < MASS_LOSS:
        return "Only some players cannot connect"
    if history.most_behind_proxy < 2:
        return "A proxy fails while no gateway has more than one player"
    return None


def has_other_gateways(history):
    return history.incident is Incident.ONE_PROXY_FAILURE and len(history.players) > MASS_LOSS


def find_reason_to_fold(history, step):
    """Name the limit by which a proxy's failure can fold a player, who must then be listed."""
    failure = history.proxy_failure
    end = step.saved.end
    if end < failure.start + HOLD_SECONDS:
        return "A player's time runs out before seatwarden has noticed the failure"
    stop_end = failure.start + statements.RETURN_STOP_SECONDS
    if has_other_gateways(history) and not overlaps(step.player.online, stop_end, stop_end):
        return "Only some players cannot connect, for longer than the cut-off stop"
    has_waited = end > failure.end + statements.RETURN_STOP_SECONDS
    if has_waited and not step.player.is_up_throughout(failure.end, end):
        return "The turn waited for the repair, but the player's own network had failed by then"
    return None


def find_reason_to_list(history, step):
    """Name the limit by which a turn can be on the list although nothing has failed."""
    since = step.start - statements.RETURN_STOP_SECONDS
    if overlaps(history.silences, since, step.saved.end + HOLD_SECONDS):
        return "The last players leave, after two of them were lost together"
    if step.undoes and not history.sends_steps:
        return "Without steps, an undo looks like a lost action"
    return None


@cache
def create_empty_archive():
    """Return a folder with a migrated archive, to save each room that work."""
    folder = TemporaryDirectory()
    with new_archive(Path(folder.name, "archive.db")):
        return folder


def read_archive(records):
    """Archive some audit records, and return the stories and the listed faults by turn id."""
    empty = Path(create_empty_archive().name, "archive.db")
    with (
        TemporaryDirectory() as folder,
        Archive(shutil.copy(empty, folder), writable=True) as archive,
        archive.write() as db,
    ):
        chain.append(db, filter(None, map(to_record, records)))
        stories.fill(db)
        turns = queries.find_turns(db, queries.TurnFilter(), len(records) + 1).turns
        losses = queries.find_losses(db, queries.TurnFilter(), len(records) + 1).turns
    recorded = {story.timeline.turn_id: story for _, story in turns}
    return recorded, {story.timeline.turn_id: story.loss for _, story in losses}
