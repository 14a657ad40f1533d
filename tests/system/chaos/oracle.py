"""Compute the expected decisions and compare them with those that the backend received.

The events are replayed through a shard in virtual time, with and without the journaled outages.
With broker timestamps there is one correct result. Without them, an event arrived at some point
between its own time and its receipt by the backend, and any result in that range is accepted.

A tick is a timer message that a worker sends through a shard's queue.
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
from tests.system.chaos.backend import Backend, ObservedEvent, Turn
from tests.system.chaos.journals import DetectedOutage, Journals
from tests.system.chaos.plans import POLICY

MAX_CLOCK_LAG = 2 * SECOND
TOLERANCE = SECOND // 10
"""The allowed difference between arrival times in two queues, and so between deadlines."""
MAX_WORKER_DELAY = SECOND // 2
"""How much later than the backend a worker on a busy machine may receive an event."""
TICK_INTERVAL = SECOND
"""The longest interval between ticks."""
END_OF_TIME = 1 << 62


class Decision(NamedTuple):
    """The fields of a decision that are compared."""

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


def check_decisions(backend: Backend, journals: Journals, *, has_timestamps: bool) -> Verdict:
    """Check every turn. `has_timestamps` is whether the backend saw broker timestamps."""
    verdict = Verdict(errors=[*_conflicting_outputs(backend)], moved=len(_postponed_turns(backend)))
    observed = _histories(backend, backend.observed, journals, has_timestamps=has_timestamps)
    journaled = _histories(
        backend, [*_journaled_events(backend, journals)], journals, has_timestamps=has_timestamps
    )
    for name, turn in backend.turns.items():
        verdict.resent += max(0, len(turn.decisions) - 1)
        label = f"{name} ({turn.plan.kind})"
        if len({(copy.id, copy.body) for copy in turn.decisions}) > 1:
            verdict.errors.append(f"{label}: conflicting decisions: {turn.decisions}")
        table = turn.plan.table
        error = _check_turn(
            turn, observed.get(table, _EMPTY_HISTORY), has_timestamps=has_timestamps
        )
        if error and turn.republished:
            error = _check_turn(
                turn, journaled.get(table, _EMPTY_HISTORY), has_timestamps=has_timestamps
            )
        if error:
            verdict.errors.append(f"{label}: {error}")
    return verdict


def _check_turn(turn: Turn, history: "_History", *, has_timestamps: bool) -> str | None:
    """Return what is wrong with a turn's decision, or None.

    Several results may be correct without broker timestamps, after a republish, or after an
    outage. The most likely timing is tried first.
    """
    arrivals, candidates = (
        [history.arrivals],
        [*_likely_detections(history)] if history.outages else [[]],
    )
    error = _compare(turn, history, arrivals, candidates)
    if error and (not has_timestamps or turn.republished):
        arrivals += _possible_arrivals(history.observations)
        error = _compare(turn, history, arrivals, candidates)
    if error and history.outages:
        error = _compare(
            turn, history, [history.arrivals], [*candidates, *_late_detections(history)]
        )
    return error


def _compare(
    turn: Turn,
    history: "_History",
    arrivals: Sequence[Sequence[int]],
    candidates: Sequence["_Detections"],
) -> str | None:
    name = turn.plan.turn
    allowed = {
        _replay(history.events, times, detections).get(name)
        for times in arrivals
        for detections in candidates
    }
    if not turn.decisions:
        return None if None in allowed else f"no decision instead of {allowed}"
    actual = _decision(turn.decisions[0].body)
    deadlines = [other.deadline for other in allowed if other and other[:2] == actual[:2]]
    if (
        not deadlines
        or not min(deadlines) - TOLERANCE <= actual.deadline <= max(deadlines) + TOLERANCE
    ):
        return f"{actual} instead of {allowed}"
    baseline = [_replay(history.events, times, []).get(name) for times in arrivals]
    earliest = min((other.deadline if other else 0 for other in baseline), default=0)
    if actual.deadline < earliest - TOLERANCE:
        return f"{actual} is earlier than without the outage: {baseline}"
    return None


_Detections = Sequence[tuple[int, Outage]]
"""Outages with their detection times. Deadlines fire normally until the detection."""


def _likely_detections(history: "_History") -> "Iterator[_Detections]":
    """Yield detection at the start of each outage, and at the delayed tick."""
    outages = history.outages
    yield [(detected.outage.start, detected.outage) for detected in outages]
    yield [(detected.fired_before, detected.outage) for detected in outages]
    yield [(detected.fired_before + TICK_INTERVAL, detected.outage) for detected in outages]


def _late_detections(history: "_History") -> "Iterator[_Detections]":
    """Yield detection after each event that arrived during an outage."""
    for arrival in history.arrivals:
        yield [
            (min(max(outage.start, arrival + 1), outage.end), outage)
            for outage in (detected.outage for detected in history.outages)
        ]


def _decision(body: bytes) -> Decision:
    data = json.loads(body)["data"]
    return Decision(data["action"], data["rule"], from_rfc3339(data["deadline"]))


def _postponed_turns(backend: Backend) -> set[str]:
    changes = [json.loads(copy.body)["data"] for copy in backend.outputs["seat.changed"]]
    return {data["turn_id"] for data in changes if data["trigger"] == "interruption"}


def _conflicting_outputs(backend: Backend) -> Iterator[str]:
    """Report different outputs that have the same seat and sequence number."""
    by_seq: dict[tuple[str, int, int], set[bytes]] = defaultdict(set)
    for copies in backend.outputs.values():
        for copy in copies:
            data = json.loads(copy.body)["data"]
            if "seq" in data:
                by_seq[data["table_id"], data["seat"], data["seq"]].add(copy.body)
    for key, bodies in by_seq.items():
        if len(bodies) > 1:
            yield f"{key}: conflicting outputs: {bodies}"


# -- Virtual time


class _History(NamedTuple):
    """What happened at one table."""

    observations: Sequence[tuple[ObservedEvent, Event]]
    arrivals: Sequence[int]
    """From broker timestamps if there are any, otherwise from the journal."""
    outages: Sequence[DetectedOutage]
    """The outages detected before the decision. Later ones cannot affect it."""

    @property
    def events(self) -> Sequence[Event]:
        return [event for _, event in self.observations]


_EMPTY_HISTORY = _History([], [], [])


def _histories(
    backend: Backend, observed: Sequence[ObservedEvent], journals: Journals, *, has_timestamps: bool
) -> Mapping[str, _History]:
    shards = range(journals.layout.shards)
    outages = [journals.outages(shard) for shard in shards]
    output_indexes = [journals.output_indexes(shard) for shard in shards]
    arrivals = [journals.arrivals(shard) for shard in shards]
    tables: dict[str, list[tuple[ObservedEvent, Event]]] = defaultdict(list)
    for copy in sorted(observed, key=_received):
        event = decode(copy.body)
        tables[event.table_id].append((copy, event))
    decided = {
        turn.plan.table: turn.decisions[0].id for turn in backend.turns.values() if turn.decisions
    }
    histories = {}
    for table, observations in tables.items():
        shard = journals.layout.shard_of(table)
        until = output_indexes[shard].get(decided.get(table, ""), END_OF_TIME)
        times = (
            [(copy.broker_timestamp_ms or 0) * 1000 for copy, _ in observations]
            if has_timestamps
            else _journaled_arrivals(table, observations, arrivals[shard])
        )
        kept = [*_first_and_last(observations)]
        histories[table] = _History(
            [observations[index] for index in kept],
            [times[index] for index in kept],
            [detected for detected in outages[shard] if detected.record_index <= until],
        )
    return histories


def _journaled_events(backend: Backend, journals: Journals) -> Iterator[ObservedEvent]:
    """Yield the events that the journals contain, with their arrival times.

    When a queue loses its leader, the backend's queue and the shard's may get different copies.
    """
    arrivals = [journals.arrivals(shard) for shard in range(journals.layout.shards)]
    for body, published_at in backend.published.items():
        table = decode(body).table_id
        records = arrivals[journals.layout.shard_of(table)].get(_key(table, body))
        if records:
            arrived = max(published_at, records[0].get(table, published_at))
            yield ObservedEvent(body, arrived // MILLISECOND, arrived)


def _received(observed: ObservedEvent) -> int:
    return observed.received


def _key(table: str, body: bytes) -> str:
    return dedup_key(Delivery(1, EVENTS, routing_key(table), body))


def _first_and_last(observations: Sequence[tuple[ObservedEvent, Event]]) -> Iterator[int]:
    """Yield the indexes of the first and last copy of each event.

    An event is republished many times while a queue has no leader.
    """
    bodies = [observed.body for observed, _ in observations]
    first = {body: index for index, body in reversed([*enumerate(bodies)])}
    last = {body: index for index, body in enumerate(bodies)}
    for index, body in enumerate(bodies):
        if index in (first[body], last[body]):
            yield index


def _journaled_arrivals(
    table: str,
    observations: Sequence[tuple[ObservedEvent, Event]],
    arrivals: Mapping[str, list[dict[str, int]]],
) -> Sequence[int]:
    """Return the journaled arrival times, raised to the event time where they precede it."""
    found, copies = [], Counter[bytes]()
    for observed, event in observations:
        records = arrivals.get(_key(table, observed.body)) or [{}]
        table_arrivals = records[min(copies[observed.body], len(records) - 1)]
        copies[observed.body] += 1
        found.append(max(table_arrivals.get(table, observed.received), event.timestamp))
    return found


def _possible_arrivals(
    observations: Sequence[tuple[ObservedEvent, Event]],
) -> Iterator[Sequence[int]]:
    """Yield candidate arrival times between each event's own time and its receipt."""
    event_times = [min(event.timestamp, observed.received) for observed, event in observations]
    received = [observed.received for observed, _ in observations]
    yield from (event_times, received, [at + MAX_WORKER_DELAY for at in received])
    if all(b - a < TOLERANCE for a, b in zip(event_times, received, strict=True)):
        return
    for split in range(len(observations) + 1):
        yield [*event_times[:split], *received[split:]]
        yield [*received[:split], *event_times[split:]]
    for tenth in range(1, 10):
        yield [a + (b - a) * tenth // 10 for a, b in zip(event_times, received, strict=True)]


def _replay(
    events: Sequence[Event],
    arrivals: Sequence[int],
    outages: _Detections,
) -> Mapping[str, Decision]:
    shard = Shard(_POLICIES, max_clock_lag=MAX_CLOCK_LAG)
    outputs, now, pending = [], 0, sorted(outages)

    def apply_outages(before: int) -> None:
        # Deadlines move before the worker applies the events that arrived during the outage.
        while pending and pending[0][0] < before:
            at, outage = pending.pop(0)
            outputs.extend(shard.fire(at))
            outputs.extend(shard.apply_outage(outage, at))

    for event, arrival in zip(events, arrivals, strict=True):
        now = max(now, arrival)
        apply_outages(now)
        outputs.extend(shard.fire(now))
        outputs.extend(shard.apply(event, now).outputs)
    apply_outages(END_OF_TIME)
    outputs.extend(shard.fire(END_OF_TIME))
    assert not shard.internal_errors, shard.internal_errors
    return {
        output.turn_id: Decision(output.action.value, output.rule.value, output.at)
        for output in outputs
        if isinstance(output, DecisionMade)
    }


_POLICIES = policies.find(str(POLICY))
