"""What is said in an overload, how it is published, and what is made of what is seen."""

import asyncio
import json
from dataclasses import replace
from itertools import takewhile
from typing import Any

import pytest

from actors import policy as policies
from actors.bench.draining import WrongAnswers
from actors.bench.mix import Said, decisions
from actors.broker.slots import routing_key
from actors.broker.topology import Layout, common
from actors.broker.transport import Delivery
from actors.shard.shard import Shard, Verdict
from statecharts.base.time import SECOND, to_rfc3339
from statecharts.messages.events import decode
from tests.bench.overload import part
from tests.bench.overload.measuring import WATCHED, Run, Size
from tests.bench.overload.said import LAG, Kind, Order, Phase, Word, played, words
from tests.bench.overload.telling import in_all, over_time
from tests.bench.overload.watching import PREFETCH, Decided, Look, Seen, Verdicts, behind, judge
from tests.bench.overload.wire import NotPublished, Publisher
from tests.bench.rates import virtual_host
from tests.bench.tables import Table
from tests.support.rabbitmq.nodes import Node

BEGAN = 1_767_225_600 * SECOND
KINDS: tuple[Kind, ...] = ("turns", "presence")


def _order(kind: Kind = "turns", **fields: Any) -> Order:
    watched = replace(WATCHED, turns=9000)
    order = Order("", BEGAN, kind, (Phase(2, 60), Phase(4, 240), Phase(0, 60)), watched)
    return replace(order, **fields)


def _said(order: Order, seconds: float) -> list[Word]:
    """Return what is said of all that begins within so many seconds."""
    found: list[Word] = []

    def now() -> int:
        return found[-1].due if found else BEGAN

    for word in words(order, now, lambda: now() >= BEGAN + seconds * SECOND):
        found.append(word)  # noqa: PERF402 - `now` looks at it
    return found


def _event(word: Word) -> Said:
    body = b"".join((word.before, to_rfc3339(word.due).encode(), word.after))
    return Said(word.due, word.table_id, body)


@pytest.mark.parametrize("kind", KINDS)
def test_each_phase_has_its_rate(kind: Kind) -> None:
    flood = [one for one in _said(_order(kind), 9) if not one.is_watched]
    seconds = [sum(BEGAN + n * SECOND <= one.due < BEGAN + (n + 1) * SECOND for one in flood)
               for n in range(9)]  # fmt: skip
    assert seconds[1] == pytest.approx(60, abs=8)
    assert sum(seconds[3:6]) == pytest.approx(3 * 240, rel=0.05)
    assert seconds[8] == pytest.approx(60, abs=8)


@pytest.mark.parametrize("kind", KINDS)
def test_all_of_a_flood_is_applied_and_nothing_of_it_decided(kind: Kind) -> None:
    shard, outputs = Shard(policies.bundled()), []
    for word in _said(_order(kind), 9):
        if not word.is_watched:
            applied = shard.apply(decode(_event(word).body), word.due)
            assert applied.verdict is Verdict.APPLIED
            outputs += shard.fire(word.due) + applied.outputs
    assert not [one for one in outputs if one.name == "decision.made"]


def test_it_is_said_in_the_order_in_which_it_is_due() -> None:
    due = [one.due for one in _said(_order(), 9)]
    assert due == sorted(due)


def test_each_watched_turn_comes_to_a_decision() -> None:
    watched = [_event(one) for one in _said(_order(), 9) if one.is_watched]
    turns = [one for one in watched if b"turn.started" in one.body]
    assert len(turns) == pytest.approx(9 * 9000 / WATCHED.seconds, abs=1)
    assert len(decisions(watched)) == len(turns)
    assert not [one for one in watched if b"turn.acted" in one.body]


def test_what_has_begun_when_it_ends_is_said_to_its_end() -> None:
    said = [json.loads(_event(one).body) for one in _said(_order(), 3)]
    turns = [
        {one["data"]["turn_id"] for one in said if one["type"] == f"seatwarden.turn.{name}.v1"
         and one["id"].startswith("flood-")}
        for name in ("started", "acted")
    ]  # fmt: skip
    assert turns[0] == turns[1] != set()


def test_who_cannot_keep_up_leaves_out_what_he_has_missed() -> None:
    now = BEGAN
    said = words(_order(), lambda: now, lambda: False)
    for _ in takewhile(lambda one: one.due < BEGAN + SECOND, said):
        pass
    now = BEGAN + 60 * SECOND
    flood = [one.due for one, _ in zip(said, range(3000), strict=False) if not one.is_watched]
    assert not [due for due in flood if BEGAN + 5 * SECOND < due < now - LAG]


def test_an_engine_says_that_it_has_played_a_decision() -> None:
    data = {"table_id": "t1", "seat": 3, "hand_id": "h1", "turn_id": "h1-1"}
    said = played(json.dumps({"data": data}).encode(), BEGAN)
    event = decode(said.body)
    assert (event.name, event.table_id, event.stamp) == ("turn.acted", "t1", BEGAN)
    assert json.loads(said.body)["data"]["by"] == "decision"


# -- What is seen


def _look(at: float, said: int, waiting: int, taken: int) -> Look:
    return Look(at, (said, 0), (waiting, 0), taken, resident=50 << 20)


def test_nothing_waits_where_all_is_taken() -> None:
    assert behind([_look(0, 0, 0, 0), _look(1, 500, 0, 500)]) == 0


def test_what_waits_was_said_when_as_many_had_been_said_as_are_taken() -> None:
    looks = [_look(second, 1000 * second, 0, 1000 * second) for second in range(6)]
    looks.append(_look(6, 6000, 2000, 6000 - 2000 - PREFETCH))
    assert behind(looks) == 3


def test_what_the_worker_holds_is_not_taken() -> None:
    looks = [_look(0, 0, 0, 0), _look(1, 100, 0, 100), _look(2, 200, 0, 150)]
    assert behind(looks) == 1


def test_rows_tell_of_all_that_was_seen() -> None:
    looks = [_look(second, 100 * second, 10 * second, 0) for second in range(8)]
    decided = [Decided(at, late, 0.05, b"") for at, late in ((0.5, 0.1), (3.5, 0.3), (6.5, 0.2))]
    rows = Seen(looks, decided).rows(3)
    assert [row.until for row in rows] == [3, 6, 7]
    assert [row.late for row in rows] == [(0.1,), (0.3,), (0.2,)]
    assert [row.said_per_s for row in rows] == [100, 100, 100]
    assert [row.waiting for row in rows] == [30, 60, 70]


@pytest.mark.parametrize(("late", "found"), [(3.4, 0), (3.6, 1)])
def test_a_decision_may_be_as_late_as_the_queues_explain(late: float, found: int) -> None:
    looks = [_look(0, 0, 0, 0), _look(1, 1000, 0, 1000), _look(2, 2000, 0, 1500)]
    assert Seen(looks, [Decided(2.5, late + 1, late, b"")]).unexplained(2.5) == found


def _made(turn: str, action: str, late_ms: int = 0) -> Decided:
    data = {"turn_id": turn, "action": action, "late_ms": late_ms}
    return Decided(0, 0, 0, json.dumps({"data": data}).encode())


def test_decisions_are_compared_with_what_must_be() -> None:
    wanted = {f"t{n}": {"data": {"turn_id": f"t{n}", "action": "fold"}} for n in range(4)}
    decided = [
        _made("t0", "fold", 7), _made("t0", "fold", 7), _made("t1", "check"),
        _made("t2", "fold"), _made("t2", "check"), _made("other", "fold"),
    ]  # fmt: skip
    found = judge(decided, wanted)
    assert found == Verdicts(wanted=4, missing=1, other=3, doubled=1, again=1)


def _run(**fields: Any) -> Run:
    looks = [_look(second, 100 * second, 0, 100 * second) for second in range(31)]
    counts = {"applied": 2999, "ignored": 1}
    return replace(
        Run(
            Seen(looks, [Decided(5, 0.1, 0.05, b"")]), 3000, Verdicts(4, 0, 0, 0, 0), counts, 2048,
            (10, 20), 3.0, 3.0,
        ),
        **fields,
    )  # fmt: skip


def test_a_rate_is_known_where_the_machine_was_too_busy_to_look_in_time() -> None:
    assert _run().said_per_s == 100
    assert _run(seen=Seen([_look(25, 1500, 0, 1500)], [])).said_per_s == 100


def test_a_run_in_which_all_is_right_passes() -> None:
    _run().check()


@pytest.mark.parametrize(
    "fault",
    [
        {"said": 3001},
        {"verdicts": Verdicts(4, 1, 0, 0, 0)},
        {"verdicts": Verdicts(4, 0, 1, 0, 0)},
        {"verdicts": Verdicts(4, 0, 0, 1, 0)},
        {"verdicts": Verdicts(4, 0, 0, 1, 0), "counts": {"applied": 3000, "interruptions": 1}},
    ],
)
def test_a_run_in_which_something_is_wrong_gives_no_result(fault: dict[str, Any]) -> None:
    with pytest.raises(WrongAnswers):
        _run(**fault).check()


def test_an_interruption_moves_deadlines() -> None:
    counts = {"applied": 3000, "interruptions": 1}
    _run(verdicts=Verdicts(4, 1, 1, 0, 0), counts=counts).check()


def _cells(told: Table) -> dict[str, str]:
    return {row[0]: row[1] for row in told.rows}


def test_the_tables_tell_how_it_went() -> None:
    rows = over_time(_run(), part.BRIEF, "turns", 100).told()["rows"]
    assert [row["until, s"] for row in rows] == [5, 10, 15, 20, 25, 30]
    assert [row["load"] for row in rows] == ["50%", "50%", "150%", "150%", "50%", "50%"]
    told = in_all(_run(), part.BRIEF, "turns", 100)
    found = _cells(told)
    assert found["events said"] == "3,000"
    assert found["lost"] == "0"
    assert found["worker when it began, MiB"] == "50.0"
    assert found["seconds until nothing waited, at 50%"] == "3"
    assert "The publisher came to 100% of the highest rate, not 150%" in told.notes
    assert "Interruptions" not in told.notes
    moved = in_all(_run(counts={"applied": 3000, "interruptions": 2}), part.BRIEF, "turns", 100)
    assert "deadlines have moved" in moved.notes
    slow = _cells(in_all(_run(recovered=None, drained=70.0), part.BRIEF, "turns", 100))
    assert slow["seconds until nothing waited, at 50%"] == "more than 10"
    assert slow["with nothing more said"] == "70"


# -- With a broker


@pytest.mark.broker
async def test_what_is_published_arrives_as_it_was(shared_node: Node) -> None:
    async with virtual_host(shared_node) as (connection, url):
        layout = Layout(1, 1)
        for wanted in (common(), layout.queues(), layout.bindings()):
            await connection.declare(wanted)

        def publish() -> None:
            with Publisher(url) as publisher:
                for number in range(500):
                    publisher.publish(routing_key(f"t{number % 7}"), b"x" * number or b"-")
                while publisher.waiting:
                    publisher.turn(1)
                publisher.close()

        await asyncio.to_thread(publish)
        arrived: asyncio.Queue[Delivery] = asyncio.Queue()
        consumer = await connection.consume(layout.queue(0), arrived.put_nowait, prefetch=0)
        found = [await arrived.get() for _ in range(500)]
        await consumer.close()
    assert [len(one.body) for one in found[1:]] == list(range(1, 500))
    assert [one.routing_key for one in found[:7]] == [routing_key(f"t{n}") for n in range(7)]


@pytest.mark.broker
async def test_what_no_queue_takes_is_told(shared_node: Node) -> None:
    async with virtual_host(shared_node) as (connection, url):
        await connection.declare(common())

        def publish() -> None:
            with Publisher(url) as publisher:
                publisher.publish("0.t1", b"{}")
                while publisher.waiting:
                    publisher.turn(1)

        with pytest.raises(NotPublished, match="no queue takes an event"):
            await asyncio.to_thread(publish)


@pytest.mark.broker
@pytest.mark.parametrize("shared_node", ["3.10"], indirect=True)
async def test_a_worker_is_overloaded_and_recovers(shared_node: Node) -> None:
    size = Size({"turns": 2, "presence": 2}, before=1, recovery=5, every=2, watched_per_s=3)
    tables = await part.measure(shared_node, size, 100)
    assert len(tables) == 4
    for told in tables[1::2]:
        found = _cells(told)
        assert int(found["events said"]) > 300
        assert found["lost"] == found["decided twice, not the same"] == "0"
