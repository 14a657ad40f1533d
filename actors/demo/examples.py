"""Choosing the two example turns whose timelines are printed at the end of the demo."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from actors.demo.events import InputEvent
from actors.explain.record import read_timeline
from actors.explain.story import Story
from actors.shard.shard import Shard
from actors.timeline.recorder import Recorder
from actors.timeline.timeline import Timeline
from statecharts.base.states import State, Trigger
from statecharts.messages.events import decode
from statecharts.policies.policy import Policies
from statecharts.policies.rules import Basis, Rule

MAX_EVENTS = 1500
"""How many of a run's first events are searched. The default run has fewer."""


class Example(NamedTuple):
    """A turn's timeline, and what it shows."""

    title: str
    turn: Story


def find_examples(events: Iterable[InputEvent], policies: Policies) -> list[Example]:
    """Return a run's simplest turn of each of two kinds. A short run may have neither."""
    kinds = {
        "A player who does not return within the grace period": _is_folded_after_grace,
        "A player who returns and acts": _returns_and_acts,
    }
    turns = [turn for turn in _replay(events, policies) if _shows_a_disconnect(turn)]
    examples = []
    for title, is_example in kinds.items():
        candidates = [turn for turn in turns if is_example(turn)]
        if candidates:
            shortest = min(candidates, key=lambda turn: len(turn.timeline.entries))
            examples.append(Example(title, shortest))
    return examples


def _replay(events: Iterable[InputEvent], policies: Policies) -> Iterator[Story]:
    """Yield the timelines that a worker would record for these events.

    The events are replayed because the demo has no archive from which to read the timelines.
    """
    shard = Shard(policies)
    recorder = Recorder(all_turns=False)
    for event in sorted(events, key=lambda event: event.arrival)[:MAX_EVENTS]:
        fired = shard.fire(event.arrival)
        applied = shard.apply(decode(event.message.body), event.arrival)
        recorded = recorder.record([*fired.steps, *applied.steps])
        for record in recorded.records:
            if isinstance(record, Timeline):
                yield Story(read_timeline(record.as_json()["data"]))


def _shows_a_disconnect(turn: Story) -> bool:
    """Return whether the player's socket closed during the turn, and was reported at once."""
    for event in turn.timeline.events:
        if event.type == Trigger.PLAYER_DISCONNECTED:
            return event.time == event.at
    return False


def _is_folded_after_grace(turn: Story) -> bool:
    ending = turn.ending
    decision = ending.decision
    if decision is None or ending.by != "decision":
        return False
    return decision.rule == Rule.GRACE_EXPIRED and decision.basis == Basis.PUBLISHED


def _returns_and_acts(turn: Story) -> bool:
    ending = turn.ending
    if ending.by != "player" or ending.action == "fold":  # A fold is the other example.
        return False
    states = [entry.to for entry in turn.timeline.transitions]
    return State.DISCONNECTION_GRACE in states
