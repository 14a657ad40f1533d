"""Compute the expected decisions and compare them with those that the backend received.

The events are replayed through a shard in virtual time, with and without the journaled outages.
With broker timestamps there is one correct result. Without them, an event arrived at some point
between its own time and its receipt by the backend, and any result in that range is accepted.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from actors import policy as policies
from actors.broker.slots import routing_key
from actors.broker.topology import EVENTS
from actors.broker.transport import Delivery
from actors.shard.shard import Shard
from actors.worker.processor import dedup_key
from statecharts.base.time import MILLISECOND, SECOND, from_rfc3339
from statecharts.messages.events import Event, decode
from statecharts.messages.outputs import DecisionMade
from statecharts.model.context import Outage
from tests.system.chaos.backend import Backend, Heard, Turn
from tests.system.chaos.journals import Journals, Noticed
from tests.system.chaos.plans import POLICY

MAX_CLOCK_LAG = 2 * SECOND
CLOSE = SECOND // 10
"""Arrivals of different queues, and so deadlines that hang on them, may be so far apart."""
SLOW = SECOND // 2
"""So much later than the backend a worker on a busy machine may read an event."""
TICK = SECOND
"""So far behind the last event the last tick may have arrived."""
FOR_EVER = 1 << 62


class Decision(NamedTuple):
    """What a decision says, as far as it must be the same."""

    action: str
    rule: str
    deadline: int


@dataclass
class Verdict:
    """The result of the comparison.

    Attributes:
        errors: One line for each missing, conflicting or wrong output.
        moved: The number of turns whose deadline an outage moved.
        resent: The number of decisions received again, which is allowed after a failure.
    """

    errors: list[str]
    moved: int
    resent: int = 0


def judge(backend: Backend, journals: Journals, *, stamps: bool) -> Verdict:
    """Check every turn. `stamps` is whether the backend saw the broker's timestamps."""
    verdict = Verdict(errors=[*_conflicting_outputs(backend)], moved=len(_moved(backend)))
    observed = _histories(backend, backend.heard, journals, stamps=stamps)
    journaled = _histories(backend, [*_taken(backend, journals)], journals, stamps=stamps)
    for name, turn in backend.turns.items():
        verdict.resent += max(0, len(turn.decisions) - 1)
        label = f"{name} ({turn.plan.kind})"
        if len({(copy.id, copy.body) for copy in turn.decisions}) > 1:
            verdict.errors.append(f"{label}: conflicting decisions: {turn.decisions}")
        table = turn.plan.table
        error = _fault(turn, observed.get(table, _NOTHING), stamps=stamps)
        if error and turn.repeated:
            error = _fault(turn, journaled.get(table, _NOTHING), stamps=stamps)
        if error:
            verdict.errors.append(f"{label}: {error}")
    return verdict


def _fault(turn: Turn, history: "_History", *, stamps: bool) -> str | None:
    """Return what is wrong with what was decided, if anything.

    Without stamps, or when an event was published again, more than one answer may be right; and so
    where an interruption was noticed.  What is the usual answer is tried first.
    """
    arrivals, cuts = [history.arrivals], [*_cuts(history)] if history.interruptions else [[]]
    fault = _compared(turn, history, arrivals, cuts)
    if fault and (not stamps or turn.repeated):
        arrivals += _possible(history.told)
        fault = _compared(turn, history, arrivals, cuts)
    if fault and history.interruptions:
        fault = _compared(turn, history, [history.arrivals], [*cuts, *_later_cuts(history)])
    return fault


def _compared(
    turn: Turn,
    history: "_History",
    arrivals: Sequence[Sequence[int]],
    cuts: Sequence["_Cut"],
) -> str | None:
    name = turn.plan.turn
    allowed = {_played(history.events, each, cut).get(name) for each in arrivals for cut in cuts}
    if not turn.decisions:
        return None if None in allowed else f"no decision instead of {allowed}"
    came = _decision(turn.decisions[0].body)
    alike = [one.deadline for one in allowed if one and one[:2] == came[:2]]
    if not alike or not min(alike) - CLOSE <= came.deadline <= max(alike) + CLOSE:
        return f"{came} instead of {allowed}"
    undisturbed = [_played(history.events, each, []).get(name) for each in arrivals]
    earliest = min((one.deadline if one else 0 for one in undisturbed), default=0)
    if came.deadline < earliest - CLOSE:
        return f"{came} earlier than undisturbed, {undisturbed}"
    return None


_Cut = Sequence[tuple[int, Outage]]
"""When each interruption was noticed: until then deadlines fire."""


def _cuts(history: "_History") -> "Iterator[_Cut]":
    """Yield it at the start of each, and at the tick that was late."""
    noticed = history.interruptions
    yield [(one.interruption.start, one.interruption) for one in noticed]
    yield [(one.fired, one.interruption) for one in noticed]
    yield [(one.fired + TICK, one.interruption) for one in noticed]


def _later_cuts(history: "_History") -> "Iterator[_Cut]":
    """Yield it after any event that arrived in the silence."""
    for arrival in history.arrivals:
        yield [
            (min(max(one.start, arrival + 1), one.end), one)
            for one in (each.interruption for each in history.interruptions)
        ]


def _decision(body: bytes) -> Decision:
    data = json.loads(body)["data"]
    return Decision(data["action"], data["rule"], from_rfc3339(data["deadline"]))


def _moved(backend: Backend) -> set[str]:
    changes = [json.loads(copy.body)["data"] for copy in backend.outputs["seat.changed"]]
    return {data["turn_id"] for data in changes if data["trigger"] == "interruption"}


def _conflicting_outputs(backend: Backend) -> Iterator[str]:
    """Report different outputs that have the same seat and sequence number."""
    said: dict[tuple[str, int, int], set[bytes]] = defaultdict(set)
    for copies in backend.outputs.values():
        for copy in copies:
            data = json.loads(copy.body)["data"]
            if "seq" in data:
                said[data["table_id"], data["seat"], data["seq"]].add(copy.body)
    for key, bodies in said.items():
        if len(bodies) > 1:
            yield f"{key}: conflicting outputs: {bodies}"


# -- Virtual time


class _History(NamedTuple):
    """What happened at one table."""

    told: Sequence[tuple[Heard, Event]]
    arrivals: Sequence[int]
    """By the broker's stamps, or by the journal."""
    interruptions: Sequence[Noticed]
    """Those that were noticed before the decision: others had no part in it."""

    @property
    def events(self) -> Sequence[Event]:
        return [event for _, event in self.told]


_NOTHING = _History([], [], [])


def _histories(
    backend: Backend, heard: Sequence[Heard], journals: Journals, *, stamps: bool
) -> Mapping[str, _History]:
    shards = range(journals.layout.shards)
    interruptions = [journals.interruptions(shard) for shard in shards]
    places = [journals.places(shard) for shard in shards]
    arrivals = [journals.arrivals(shard) for shard in shards]
    tables: dict[str, list[tuple[Heard, Event]]] = defaultdict(list)
    for one in sorted(heard, key=_received):
        event = decode(one.body)
        tables[event.table_id].append((one, event))
    decided = {
        turn.plan.table: turn.decisions[0].id for turn in backend.turns.values() if turn.decisions
    }
    histories = {}
    for table, told in tables.items():
        shard = journals.layout.shard_of(table)
        until = places[shard].get(decided.get(table, ""), FOR_EVER)
        came = (
            [(one.stamp_in_ms or 0) * 1000 for one, _ in told]
            if stamps
            else _journaled(table, told, arrivals[shard])
        )
        kept = [*_first_and_last(told)]
        histories[table] = _History(
            [told[place] for place in kept],
            [came[place] for place in kept],
            [one for one in interruptions[shard] if one.place <= until],
        )
    return histories


def _taken(backend: Backend, journals: Journals) -> Iterator[Heard]:
    """Yield what the service took of what the backend has said, and when, by its journals.

    Where an event has to be published again, the backend may hear what the shard's queue never had,
    or not hear what it had: either queue may be the one that has lost its leader.
    """
    arrivals = [journals.arrivals(shard) for shard in range(journals.layout.shards)]
    for body, said in backend.said.items():
        table = decode(body).table_id
        covered = arrivals[journals.layout.shard_of(table)].get(_key(table, body))
        if covered:
            arrived = max(said, covered[0].get(table, said))
            yield Heard(body, arrived // MILLISECOND, arrived)


def _received(heard: Heard) -> int:
    return heard.received


def _key(table: str, body: bytes) -> str:
    return dedup_key(Delivery(1, EVENTS, routing_key(table), body))


def _first_and_last(told: Sequence[tuple[Heard, Event]]) -> Iterator[int]:
    """Yield the places of all but the copies between the first and the last of the same bytes.

    While a queue has no leader an event is published again and again; once it is taken, the rest
    is nothing new.
    """
    bodies = [heard.body for heard, _ in told]
    first = {body: place for place, body in reversed([*enumerate(bodies)])}
    last = {body: place for place, body in enumerate(bodies)}
    for place, body in enumerate(bodies):
        if place in (first[body], last[body]):
            yield place


def _journaled(
    table: str, told: Sequence[tuple[Heard, Event]], arrivals: Mapping[str, list[dict[str, int]]]
) -> Sequence[int]:
    """Return the arrivals by the journal, as far as they lie where they may."""
    found, copies = [], Counter[bytes]()
    for heard, event in told:
        covered = arrivals.get(_key(table, heard.body)) or [{}]
        touched = covered[min(copies[heard.body], len(covered) - 1)]
        copies[heard.body] += 1
        found.append(max(touched.get(table, heard.received), event.timestamp))
    return found


def _possible(told: Sequence[tuple[Heard, Event]]) -> Iterator[Sequence[int]]:
    """Yield arrivals: some at the events' own time, the rest when they were received."""
    own = [min(event.timestamp, heard.received) for heard, event in told]
    received = [heard.received for heard, _ in told]
    yield from (own, received, [each + SLOW for each in received])
    if all(b - a < CLOSE for a, b in zip(own, received, strict=True)):
        return
    for many in range(len(told) + 1):
        yield [*own[:many], *received[many:]]
        yield [*received[:many], *own[many:]]
    for tenth in range(1, 10):
        yield [a + (b - a) * tenth // 10 for a, b in zip(own, received, strict=True)]


def _played(
    events: Sequence[Event],
    arrivals: Sequence[int],
    interruptions: _Cut,
) -> Mapping[str, Decision]:
    shard = Shard(_POLICIES, max_clock_lag=MAX_CLOCK_LAG)
    outputs, now, left = [], 0, sorted(interruptions)

    def interrupt(before: int) -> None:
        # What the service reads after an interruption finds the deadlines moved already, even if
        # it has arrived before the end of it.
        while left and left[0][0] < before:
            at, one = left.pop(0)
            outputs.extend(shard.fire(at))
            outputs.extend(shard.apply_outage(one, at))

    for event, arrival in zip(events, arrivals, strict=True):
        now = max(now, arrival)
        interrupt(now)
        outputs.extend(shard.fire(now))
        outputs.extend(shard.apply(event, now).outputs)
    interrupt(FOR_EVER)
    outputs.extend(shard.fire(FOR_EVER))
    assert not shard.internal_errors, shard.internal_errors
    return {
        output.turn_id: Decision(output.action.value, output.rule.value, output.at)
        for output in outputs
        if isinstance(output, DecisionMade)
    }


_POLICIES = policies.find(str(POLICY))
