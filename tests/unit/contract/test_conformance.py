"""Each conformance rule fires on a violation and stays silent on correct traffic.

A probe is an empty message with which a standby worker checks whether it is the active consumer.
"""

from __future__ import annotations

import asyncio
import json
from itertools import count
from pathlib import Path
from typing import Any

import pytest
from msgspec import structs

from actors import policy as policies
from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.slots import BROADCAST_KEY, routing_key
from actors.broker.topology import DECISIONS, EVENTS, PROBE_TYPE, shared_topology
from actors.broker.transport import ConnectionLostError, Delivery, Message
from actors.contract import conformance, examples
from actors.contract.conformance.checker import Checker
from actors.contract.conformance.rules import (
    FIXES,
    MAX_EXAMPLES,
    MAX_SOURCES_PER_RULE,
    OTHER_SOURCES,
    Report,
    Role,
    Rule,
)
from actors.contract.conformance.watcher import PREFETCH, Watcher
from actors.shard.shard import Shard
from statecharts.base.time import SECOND, from_rfc3339, from_seconds, to_rfc3339
from statecharts.messages.events import decode
from tests.support.clock import VirtualClock
from tests.support.recordings import demo_recording

START = from_rfc3339("2026-03-01T20:00:00Z")
IDS = count()
Timed = tuple[float, Delivery]
"""A message and its arrival, in seconds from START."""


def delivery(body: Any, exchange: str = EVENTS, key: str = routing_key("t1")) -> Delivery:
    encoded = body if isinstance(body, bytes) else json.dumps(body).encode()
    return Delivery(1, exchange=exchange, routing_key=key, body=encoded, persistent=True)


def event(at: float, name: str, *, lag: float = 0, **changes: Any) -> Timed:
    """Return a valid event for turn h77-12 at t1/4, with attributes or data fields changed."""
    body = {**examples.input_examples(name)[0], "id": f"e{next(IDS)}"}
    body["time"] = to_rfc3339(START + from_seconds(at - lag))
    attributes = {key: changes.pop(key) for key in body if key in changes}
    return at, delivery({**body, "data": {**body.get("data", {}), **changes}, **attributes})


def start(at: float = 0, **changes: Any) -> Timed:
    return event(at, "turn.started", **changes)


def acted(at: float, action: str = "call", by: str = "player") -> Timed:
    return event(at, "turn.acted", action=action, by=by)


def output(at: float, name: str, **data: Any) -> Timed:
    body = examples.OUTPUT_EXAMPLES[name][0].cloudevent()
    body["time"] = to_rfc3339(START + from_seconds(at))
    return at, delivery({**body, "data": {**body["data"], **data}}, DECISIONS)


def fold(at: float, *, connected: bool = True) -> Timed:
    deadline = to_rfc3339(START + from_seconds(at))
    return output(at, "decision.made", deadline=deadline, connected=connected)


def broadcast(at: float, name: str, **changes: Any) -> Timed:
    return at, structs.replace(
        event(at, name, source="/gw", **changes)[1], routing_key=BROADCAST_KEY
    )


def rejection(code: str) -> Timed:
    return output(0, "event.refused", refused_id="x", code=code)


def check(traffic: list[Timed], checker: Checker | None = None, now: int = 600) -> Report:
    checker = checker or Checker(Role.BOTH)
    for at, message in traffic:
        checker.observe(message, START + from_seconds(at))
    return checker.report(START + now * SECOND)


def rules(report: Report) -> list[Rule]:
    return [finding.rule for finding in report.findings]


FOLDED = [start(), fold(23), acted(24, "fold", "decision")]
CONNECTED = event(0, "player.connected", source="/gw", session_id="other")
WAITING = output(20, "seat.changed", to="buffer", trigger="deadline")
LATE = Rule.DISCONNECT_REPORTED_LATE
VIOLATIONS: list[tuple[Rule, list[Timed]]] = [
    (Rule.MALFORMED, [(0, delivery(b"\xff"))]),
    (Rule.MALFORMED, [(0, delivery(b"[{"))]),
    (Rule.MALFORMED, [(0, delivery(b""))]),
    (Rule.MALFORMED, [(0, structs.replace(delivery({}), kind=PROBE_TYPE))]),
    (Rule.TOO_LARGE, [start(street="x" * 257)]),
    (Rule.TOO_LARGE, [(0, delivery([{}] * 257))]),
    (Rule.MISSING_ID, [start(id=7)]),
    (Rule.UNKNOWN_TYPE, [start(type="turn.started")]),
    (Rule.BAD_SUBJECT, [start(subject="t1/11")]),
    (Rule.NAIVE_TIME, [start(time="2026-03-01 20:00:00")]),
    (Rule.BAD_TIME, [start(time=1772395200)]),
    (Rule.FLOAT_MONEY, [start(id="x", to_call=0.5), rejection("invalid")]),
    (Rule.FLOAT_MONEY, [start(pots=[450, 0.5])]),
    (Rule.BAD_MONEY, [start(contributed=1000)]),
    (Rule.IMPOSSIBLE_MONEY, [start(stack=99)]),
    (Rule.IMPOSSIBLE_MONEY, [start(contributed_voluntarily=51)]),
    (Rule.INVALID_DATA, [start(turn_seconds="20")]),
    (Rule.INVALID_DATA, [start(data=[1])]),
    (Rule.WRONG_SLOT, [start(subject="t2/4")]),
    (Rule.WRONG_SLOT, [event(0, "gateway.reset")]),
    (Rule.NOT_PERSISTENT, [(0, structs.replace(start()[1], persistent=False))]),
    (Rule.NO_DECISION_TO_MAKE, [start(id="x", stack=0), rejection("no-decision-to-make")]),
    (Rule.REFUSED, [start(id="x", policy="unknown"), rejection("invalid")]),
    (Rule.SKEWED_CLOCK, [start(), event(1, "table.paused", lag=-2.1)]),
    (Rule.SKEWED_CLOCK, [event(at, "player.connected", lag=2.1) for at in range(3)]),
    (Rule.ID_REUSED, [start(id="x"), event(1, "turn.acted", id="x")]),
    (Rule.TURN_ID_REUSED, [start(), acted(1), start(2, id="x"), rejection("turn-id-reused")]),
    (Rule.TURN_ID_REUSED, [start(), start(2, subject="t1/5")]),
    (Rule.HAND_ID_REUSED, [event(0, "hand.ended"), start(1)]),
    (Rule.TURN_NEVER_CLOSED, [start(), fold(23)]),
    (Rule.TURN_NEVER_CLOSED, [start(), fold(23), event(24, "hand.ended", hand_id="other")]),
    (Rule.TURN_NEVER_CLOSED, [start(), start(5, turn_id="next"), event(9, "hand.ended")]),
    (Rule.DECISION_IGNORED, [start(), fold(23), acted(24)]),
    (Rule.DECISION_CHANGED, [start(), fold(23), acted(24, "check", "decision")]),
    (LATE, [*FOLDED, event(25, "player.disconnected", lag=6)]),
    (LATE, [WAITING, fold(21), *(event(22, "player.disconnected", lag=2) for _ in range(2))]),
    (LATE, [CONNECTED, *FOLDED, broadcast(25, "gateway.reset", gateway="/gw", lag=6)]),
    (LATE, [CONNECTED, broadcast(19, "gateway.heartbeat", ttl_seconds=5), fold(23), acted(25)]),
]
CORRECT: dict[str, list[Timed]] = {
    "retries": FOLDED * 2,
    "call for the whole stack": [start(stack=100)],
    "backlog": [event(9, "player.connected", lag=lag) for lag in (9, 7, 5, 0)],
    "backdated disconnects": [event(at, "player.disconnected", lag=5) for at in range(3)],
    "start after its action": [acted(1), start(1, lag=1), start(5, turn_id="next")],
    "start after the end of its hand": [event(1, "hand.ended"), start(1, lag=1)],
    "action after the next start": [start(), start(5, turn_id="next"), acted(5)],
    "action crossing the decision": [start(), fold(23), acted(23.1)],
    "engine's name for the action": [start(), fold(23), acted(24, "muck", "decision")],
    "recent decision": [start(550), fold(573)],
    "cancelled turn": [start(), fold(23), event(24, "turn.cancelled", turn_id="h77-12")],
    "ended hand": [start(), fold(23), event(24, "hand.ended")],
    "closed table": [start(), fold(23), event(24, "table.closed")],
    "vacated seat": [start(), fold(23), event(24, "seat.vacated")],
    "disconnect just before the decision": [*FOLDED, event(25, "player.disconnected", lag=3)],
    "disconnect after the turn": [WAITING, fold(30), event(40, "player.disconnected", lag=19)],
    "another session": [CONNECTED, *FOLDED, event(25, "player.disconnected", lag=6)],
    "heartbeats": [broadcast(at, "gateway.heartbeat") for at in range(3)],
    "known disconnect": [fold(23, connected=False), event(25, "player.disconnected", lag=9)],
    "internal error of the service": [start(id="x"), rejection("failed")],
    "foreign output": [(0, delivery(b"?", DECISIONS))],
}


@pytest.mark.parametrize(("rule", "traffic"), VIOLATIONS)
def test_violation_gives_exactly_one_finding(rule: Rule, traffic: list[Timed]) -> None:
    report = check(traffic)
    assert (rules(report), report.findings[0].count) == ([rule], 1)


@pytest.mark.parametrize("case", CORRECT)
def test_correct_traffic_gives_no_findings(case: str) -> None:
    assert check(CORRECT[case]).findings == []


def test_every_rule_is_tested_and_documented() -> None:
    readme = Path(conformance.__file__).with_name("README.md").read_text()
    assert {rule for rule, _ in VIOLATIONS} == set(FIXES) == set(Rule)
    assert [rule for rule in Rule if f"`{rule}`" not in readme] == []


@pytest.mark.parametrize("skipped", [0, 137, 504])
def test_demo_gives_no_findings_wherever_observation_starts(skipped: int) -> None:
    shard, checker = Shard(policies.load_bundled()), Checker(Role.BOTH)
    traffic = []
    for line in demo_recording().splitlines():
        decoded = decode(line)
        now = decoded.arrival or decoded.timestamp
        key = routing_key(decoded.table_id) if decoded.table_id else BROADCAST_KEY
        traffic += [(due.at, delivery(due.encode(), DECISIONS)) for due in shard.fire(now)]
        traffic.append((now, delivery(line, key=key)))
        results = shard.apply(decoded, now).outputs
        traffic += [(now, delivery(result.encode(), DECISIONS)) for result in results]
    for arrival, message in traffic[skipped:]:
        checker.observe(message, arrival)
        assert checker.report(arrival).findings == []
    report = checker.report(traffic[-1][0] + 600 * SECOND)
    assert report.findings == []
    assert report.events > 100


def test_probes_are_not_counted_as_events() -> None:
    report = check([(0, structs.replace(delivery(b""), kind=PROBE_TYPE))])
    assert (report.events, report.others, report.findings) == (0, 0, [])


def test_each_event_of_a_batch_is_checked() -> None:
    bodies = [json.loads(message.body) for _, message in (start(to_call=0.5), acted(0))]
    report = check([(0, delivery(bodies))])
    assert (report.events, rules(report)) == (2, [Rule.FLOAT_MONEY])


@pytest.mark.parametrize(
    ("role", "prefix", "rule"),
    [
        (Role.ENGINE, "", Rule.FLOAT_MONEY),
        (Role.GATEWAY, "", Rule.BAD_TIME),
        (Role.BOTH, "/gateways/", Rule.BAD_TIME),
    ],
)
def test_role_and_source_filters(role: Role, prefix: str, rule: Rule) -> None:
    traffic = [start(to_call=0.5), event(0, "player.connected", time="now")]
    report = check(traffic, Checker(role, prefix))
    assert (report.events, report.others, rules(report)) == (1, 1, [rule])


def test_old_entries_are_evicted_without_losing_findings() -> None:
    traffic = [start(10 * n, id=f"x{n % 10}", turn_id=f"u{n % 10}") for n in range(20)]
    assert Rule.ID_REUSED in rules(check(traffic))
    [finding] = check(traffic, Checker(Role.BOTH, max_entries=5)).findings
    assert (finding.rule, finding.count) == (Rule.TURN_NEVER_CLOSED, 19)


def test_report_is_bounded_and_escapes_control_characters() -> None:
    report = check([start(source=f"/\x1b[{n}m", to_call=0.5) for n in range(30)])
    *named, rest = report.findings
    assert len(named) == MAX_SOURCES_PER_RULE
    assert (rest.source, rest.count, len(rest.examples)) == (OTHER_SOURCES, 20, MAX_EXAMPLES)
    assert all(line.isprintable() for line in report.lines())


@pytest.mark.parametrize("trusted", [True, False])
async def test_watcher_checks_all_queued_messages_before_stopping(trusted: bool) -> None:
    clock, checker, ready = VirtualClock(START + 9 * SECOND), Checker(Role.BOTH), asyncio.Event()
    connection = await MemoryTransport(MemoryBroker(clock)).connect()
    await connection.declare(shared_topology())
    watcher = Watcher(checker, clock, trust_broker_timestamps=trusted)
    task = asyncio.create_task(watcher.run(connection, ready.set))
    await ready.wait()
    for _ in range(PREFETCH + 1):
        body, headers = event(0, "player.connected")[1].body, {"timestamp_in_ms": START // 1000}
        await connection.publish(Message(EVENTS, routing_key("t1"), body, headers=headers))
    watcher.stop()
    await task
    report = checker.report(clock.now())
    assert (report.events, rules(report)) == (PREFETCH + 1, [] if trusted else [Rule.SKEWED_CLOCK])


async def test_watcher_raises_when_the_connection_is_lost() -> None:
    clock = VirtualClock(START)
    broker = MemoryBroker(clock)
    connection = await MemoryTransport(broker).connect()
    await connection.declare(shared_topology())
    watcher = Watcher(Checker(Role.BOTH), clock, trust_broker_timestamps=False)
    with pytest.raises(ConnectionLostError, match="unplugged"):
        await watcher.run(connection, lambda: broker.cut(connection, "unplugged"))
