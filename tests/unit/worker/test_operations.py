"""Workers write the audit records of redrives and drops."""

import pytest

from actors.admin.dead_letters import Filter, RedriveError, fetch_dead_letters
from actors.broker.memory import MemoryTransport
from actors.broker.topology import AUDIT, DEAD_LETTERS, EVENTS, shared_topology
from actors.broker.transport import Connection, Message
from actors.shard import operations
from actors.worker.options import Options
from actors.worker.permissions import EXAMPLE, parse_publishers
from tests.support.audit import audit_records
from tests.support.broker import FaultyBroker
from tests.support.dead_letters import BY, make_dead_letter, make_event
from tests.support.workers import running_worker

OPTIONS = Options(publishers=parse_publishers(EXAMPLE, "guest"))


async def drop_all(connection: Connection, ids: list[str]) -> None:
    for id_ in ids:
        await connection.publish(make_dead_letter(make_event(id_=id_, table="\1" * 5000)))
    async with fetch_dead_letters(connection, Filter()) as fetched:
        await fetched.remove("drop", fetched.letters, BY)


async def test_every_dropped_letter_is_recorded_even_while_no_worker_runs() -> None:
    ids = [f"e{number}" for number in range(2 * operations.MAX_LETTERS + 1)]
    async with running_worker(OPTIONS) as harness:
        await harness.stop()
        await drop_all(await MemoryTransport(harness.broker, user="operator").connect(), ids)
        harness.restart()
        await harness.advance(5)
        found = [record["data"] for record in audit_records(harness.broker.messages(AUDIT), "drop")]
        assert harness.broker.depth(DEAD_LETTERS) == 0
    assert [letter["id"] for data in found for letter in data["dead_letters"]] == ids
    assert {(data["user"], data["reason"], data["login"]) for data in found} == {
        (BY.user, BY.reason, "operator")
    }


async def test_nothing_is_dropped_that_cannot_be_recorded() -> None:
    connection = await MemoryTransport(broker := FaultyBroker()).connect()
    await connection.declare(shared_topology())
    with pytest.raises(RedriveError):
        await drop_all(connection, ["e1"])
    await connection.close()
    assert broker.depth(DEAD_LETTERS) == 1


@pytest.mark.parametrize(
    ("user", "code"), [("gateway", "forbidden-publisher"), ("operator", "invalid")]
)
async def test_a_request_cannot_carry_other_records(user: str, code: str) -> None:
    async with running_worker(OPTIONS) as harness:
        connection = await MemoryTransport(harness.broker, user=user).connect()
        body = b'{"type": "seatwarden.turn.timeline.v1", "data": {}}'
        await connection.publish(Message(EVENTS, "0.x", body, kind=operations.KIND, user=user))
        await harness.advance(2)
        assert [letter.headers["code"] for letter in harness.dead_letters()] == [code]
        types = {record["type"] for record in audit_records(harness.broker.messages(AUDIT))}
        assert types == {"seatwarden.event.refused.v1"}
