"""Compute the expected decisions and compare them with those that the backend received.

Each table's events are replayed through a shard, among the ticks and outages that the journal
shows. The backend's own record shows whether an event was lost or overtaken by a deadline, and
when the turn would have been decided without faults.

A tick is a timer message that a worker sends through a shard's queue.
"""

import json
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import product
from typing import NamedTuple

from actors import policy as policies
from actors.broker.slots import routing_key
from actors.broker.topology import EVENTS
from actors.broker.transport import Delivery
from actors.policy.simulate import END_OF_TIME
from actors.shard.shard import Shard
from actors.worker.processor import dedup_key
from statecharts.base.time import SECOND, from_rfc3339
from statecharts.messages.events import Event, decode
from statecharts.messages.outputs import DecisionMade, Output
from statecharts.model.step import Outage
from tests.system.chaos.backend import Backend, Turn
from tests.system.chaos.journals import Journals, Step
from tests.system.chaos.plans import POLICY

TOLERANCE = SECOND // 10
"""The allowed difference between deadlines, since a record keeps only some arrival times."""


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


def check_decisions(backend: Backend, journals: Journals) -> Verdict:
    """Check every turn."""
    verdict = Verdict(errors=[*_conflicting_outputs(backend)], moved=len(_postponed_turns(backend)))
    steps = [[*journals.steps(shard)] for shard in range(journals.layout.shards)]
    for name, turn in backend.turns.items():
        verdict.resent += max(0, len(turn.decisions) - 1)
        errors = _check_turn(turn, steps[journals.layout.shard_of(turn.plan.table)])
        verdict.errors += (f"{name} ({turn.plan.kind}): {error}" for error in errors)
    return verdict


def _check_turn(turn: Turn, steps: Sequence[Step]) -> Iterator[str]:
    """Yield what is wrong with a turn's decision."""
    if len({(copy.id, copy.body) for copy in turn.decisions}) > 1:
        yield f"conflicting decisions: {turn.decisions}"
    sent = {
        _key(turn.plan.table, body): _Sent(decode(body), confirmed or END_OF_TIME)
        for body, confirmed in turn.sent.items()
    }
    steps = [step for step in steps if step.outages or not sent.keys().isdisjoint(step.entry.keys)]
    actual = _decision(turn.decisions[0].body) if turn.decisions else None
    for key, (event, confirmed) in sent.items():
        first = next((step for step in steps if key in step.entry.keys), None)
        # The engine's report of the decision may still be in the queue.
        if first is None and confirmed < (actual.deadline if actual else END_OF_TIME):
            yield f"{event.id} was confirmed, but is not in the journal"
        elif first and actual and confirmed < actual.deadline < first.fired_before:
            yield f"{event.id} was in the queue before {actual}, but was processed after it"
    allowed = {_replay(steps, sent, *timing) for timing in product(_ARRIVALS, _TICKS)}
    if actual is None:
        if None not in allowed:
            yield f"no decision instead of {allowed}"
        return
    deadlines = [other.deadline for other in allowed if other and other[:2] == actual[:2]]
    if not deadlines or not (
        min(deadlines) - TOLERANCE <= actual.deadline <= max(deadlines) + TOLERANCE
    ):
        yield f"{actual} instead of {allowed}"
    baseline = _decide_without_faults(item.event for item in sent.values())
    if baseline and actual.deadline < baseline.deadline - TOLERANCE:
        yield f"{actual} is earlier than without faults: {baseline}"


def _decision(body: bytes) -> Decision:
    data = json.loads(body)["data"]
    return Decision(data["action"], data["rule"], from_rfc3339(data["deadline"]))


def _postponed_turns(backend: Backend) -> set[str]:
    changes = [json.loads(copy.body)["data"] for copy in backend.outputs["seat.changed"]]
    return {data["turn_id"] for data in changes if data["trigger"] == "outage"}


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


class _Sent(NamedTuple):
    event: Event
    confirmed: int


_Guess = Callable[[Step, _Sent], int]
_ARRIVALS: Sequence[_Guess] = (
    lambda step, sent: step.entry.arrival(sent.event.table_id),
    lambda _, sent: sent.event.timestamp,
)
"""The bounds of an event's arrival time."""
_TICKS: Sequence[_Guess] = (
    lambda step, _: step.fired_before,
    lambda _, sent: sent.event.timestamp,
    lambda _, sent: sent.confirmed,
)
"""The likely times of the last tick ahead of an event. A record does not keep their order."""


def _key(table: str, body: bytes) -> str:
    return dedup_key(Delivery(1, EVENTS, routing_key(table), body))


def _replay(
    steps: Iterable[Step], sent: Mapping[str, _Sent], arrival: _Guess, tick: _Guess
) -> Decision | None:
    shard, outputs = Shard(_POLICIES), []
    for step in steps:
        outputs += shard.fire(step.fired_before)
        for start, end in step.outages:
            shard.apply_outage(Outage(start, end), end)
        for item in (sent[key] for key in step.entry.keys if key in sent):
            outputs += shard.fire(min(tick(step, item), step.entry.last_heartbeat))
            shard.apply(item.event, max(arrival(step, item), item.event.timestamp))
    return _first_decision([*outputs, *shard.fire(END_OF_TIME)])


def _decide_without_faults(events: Iterable[Event]) -> Decision | None:
    shard, outputs = Shard(_POLICIES), []
    for event in events:
        outputs += shard.fire(event.timestamp)
        shard.apply(event, event.timestamp)
    return _first_decision([*outputs, *shard.fire(END_OF_TIME)])


def _first_decision(outputs: Iterable[Output]) -> Decision | None:
    made = (output for output in outputs if isinstance(output, DecisionMade))
    return next((Decision(item.action.value, item.rule.value, item.at) for item in made), None)


_POLICIES = policies.find(str(POLICY))
