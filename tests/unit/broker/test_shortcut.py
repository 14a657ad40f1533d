"""Deliveries are taken out of what arrives, and all else is left to the library as it was."""

import asyncio
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pamqp import frame
from pamqp.base import Frame
from pamqp.body import ContentBody
from pamqp.commands import Basic, Channel, Connection
from pamqp.common import FieldTable
from pamqp.header import ContentHeader
from pamqp.heartbeat import Heartbeat

from actors.broker.rabbitmq.shortcut import Reader, Shortcut
from actors.broker.transport import Delivery

CONSUMING, ANOTHER = 3, 1
SIGN_OF_LIFE = frame.marshal(Heartbeat(), 0)


def _bytes(channel: int, *frames: Frame | ContentHeader | ContentBody | Heartbeat) -> bytes:
    return b"".join(frame.marshal(one, channel) for one in frames)


def _delivery(
    channel: int, tag: int, parts: tuple[bytes, ...], properties: Basic.Properties | None = None
) -> bytes:
    header = ContentHeader(0, sum(map(len, parts)), properties or Basic.Properties())
    deliver = Basic.Deliver("ctag", tag, tag % 2 == 0, "seatwarden.events", f"7.engine.t{tag}")
    return _bytes(channel, deliver, header, *map(ContentBody, parts))


OTHERS = st.sampled_from(
    [
        _bytes(CONSUMING, Basic.QosOk()),
        _bytes(CONSUMING, Basic.Cancel("ctag", nowait=True)),
        _bytes(CONSUMING, Channel.Close(404, "gone", 0, 0)),
        _bytes(ANOTHER, Basic.Ack(7, multiple=True)),
        _bytes(ANOTHER, Basic.Return(312, "NO_ROUTE", "", "x"),
               ContentHeader(0, 1, Basic.Properties()), ContentBody(b"!")),
        _bytes(0, Connection.Blocked("low on memory")),
        SIGN_OF_LIFE,
    ]
)  # fmt: skip
PARTS = st.lists(st.binary(min_size=1, max_size=40), max_size=3).map(tuple)


class _Heard:
    """A reader whose consuming channel goes the short way, and what came of it."""

    def __init__(self) -> None:
        self.time = 0.0
        self.deliveries: list[Delivery] = []
        self.reader = Reader(2**16, lambda: self.time)
        self.shortcut = Shortcut(self.deliveries.append)
        self.reader.open(CONSUMING, self.shortcut)

    async def left(self) -> bytes:
        """Return what was left to the library, to the end."""
        self.reader.feed_eof()
        return await self.reader.read()


@given(st.data())
def test_deliveries_are_taken_out_however_the_bytes_are_cut(data: st.DataObject) -> None:
    async def run() -> None:
        heard, sent, others = _Heard(), b"", b""
        expected: list[tuple[int, str, bytes, bool]] = []
        for parts in data.draw(st.lists(st.one_of(PARTS, OTHERS), max_size=8)):
            if isinstance(parts, bytes):
                sent, others = sent + parts, others + parts
            else:
                tag = len(expected) + 1
                sent += _delivery(CONSUMING, tag, parts)
                expected.append((tag, f"7.engine.t{tag}", b"".join(parts), tag % 2 == 0))
        cuts = data.draw(st.lists(st.integers(0, len(sent)), max_size=8))
        for begin, end in pairwise([0, *sorted(cuts), len(sent)]):
            heard.reader.feed_data(sent[begin:end])
        assert [
            (one.tag, one.routing_key, one.body, one.redelivered) for one in heard.deliveries
        ] == expected
        assert {one.exchange for one in heard.deliveries} <= {"seatwarden.events"}
        assert (await heard.left()).replace(SIGN_OF_LIFE, b"") == others.replace(SIGN_OF_LIFE, b"")

    asyncio.run(run())


async def test_another_channels_deliveries_are_the_librarys() -> None:
    heard = _Heard()
    sent = _delivery(ANOTHER, 1, (b"body",))
    heard.reader.feed_data(sent)
    heard.reader.close(CONSUMING, heard.shortcut)
    heard.reader.feed_data(_delivery(CONSUMING, 1, (b"body",)))
    assert heard.deliveries == []
    assert await heard.left() == sent + _delivery(CONSUMING, 1, (b"body",))


async def test_a_channel_opened_anew_keeps_its_short_way_when_the_old_one_is_closed() -> None:
    heard = _Heard()
    heard.reader.open(CONSUMING, Shortcut(heard.deliveries.append))
    heard.reader.close(CONSUMING, heard.shortcut)
    heard.reader.feed_data(_delivery(CONSUMING, 1, ()))
    assert [one.body for one in heard.deliveries] == [b""]


async def test_properties_are_read_as_the_library_reads_them() -> None:
    heard = _Heard()
    headers: FieldTable = {"timestamp_in_ms": 5, "x-stream-offset": 9, "name": "x", "list": [1]}
    sent_with = Basic.Properties(message_type="tick", headers=headers, delivery_mode=2)
    heard.reader.feed_data(_delivery(CONSUMING, 1, (b"{}",), sent_with))
    [one] = heard.deliveries
    assert (one.kind, one.headers, one.offset) == ("tick", {"timestamp_in_ms": 5, "name": "x"}, 9)
    assert one.user is None


@given(
    st.builds(
        Basic.Properties,
        content_type=st.none() | st.just("application/json"),
        content_encoding=st.none() | st.just("utf-8"),
        headers=st.none() | st.just({"a": 1}),
        delivery_mode=st.none() | st.just(2),
        correlation_id=st.none() | st.just("c"),
        expiration=st.none() | st.just("60"),
        message_id=st.none() | st.just("m"),
        message_type=st.none() | st.just("tick"),
        user_id=st.none() | st.sampled_from(["engine", "a" * 255, "é"]),
        app_id=st.none() | st.just("user"),
    )
)
def test_who_published_it_is_read_among_any_other_properties(sent_with: Basic.Properties) -> None:
    async def run() -> None:
        heard = _Heard()
        heard.reader.feed_data(_delivery(CONSUMING, 1, (b"{}",), sent_with))
        [one] = heard.deliveries
        assert (one.user, one.kind) == (sent_with.user_id, sent_with.message_type)
        assert one.headers == (sent_with.headers or {})

    asyncio.run(run())


@pytest.mark.parametrize("sent", [b"AMQP\x00\x00\x09\x01", b"HTTP/1.1 400 Bad Request"])
async def test_what_is_not_amqp_is_left_to_the_library(sent: bytes) -> None:
    heard = _Heard()
    heard.reader.feed_data(sent)
    heard.reader.feed_data(b"more of it")
    assert await heard.left() == sent + b"more of it"


async def test_the_library_hears_signs_of_life_while_there_are_deliveries_alone() -> None:
    heard = _Heard()
    for heard.time in (10, 10.5, 11.5):
        heard.reader.feed_data(_delivery(CONSUMING, 1, (b"body",)))
    assert await heard.left() == 2 * SIGN_OF_LIFE
