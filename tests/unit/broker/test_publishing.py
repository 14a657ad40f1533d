"""What is published past the library: the same frames, and each answer comes to who asked."""

import asyncio
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pamqp import frame
from pamqp.base import Frame
from pamqp.body import ContentBody
from pamqp.commands import Basic, Channel
from pamqp.header import ContentHeader

from actors.broker.rabbitmq.frames import published
from actors.broker.rabbitmq.messages import properties
from actors.broker.rabbitmq.publishing import Direct
from actors.broker.rabbitmq.shortcut import Reader
from actors.broker.transport import PASSED_ON_FOR, Message, Published

CHANNEL, LARGEST = 2, 4096
SHORT = st.text(max_size=60)
MESSAGES = st.builds(
    Message,
    exchange=st.text("aZ9-_.:", max_size=60),
    routing_key=SHORT,
    body=st.binary(max_size=40),
    content_type=SHORT,
    kind=st.none() | SHORT.filter(bool),
    headers=st.dictionaries(
        SHORT.filter(bool) | st.just(PASSED_ON_FOR),
        st.text(max_size=300) | st.integers(-(2**63), 2**63 - 1),
        max_size=4,
    ),
    expires=st.none() | st.floats(0, 10_000),
    user=st.none() | SHORT.filter(bool),
)


def _unpacked(data: bytes) -> list[object]:
    found = list[object]()
    while data:
        size, channel, one = frame.unmarshal(data)
        assert channel == CHANNEL
        found.append(one)
        data = data[size:]
    return found


@given(MESSAGES, SHORT.filter(bool), st.integers(9, 60))
def test_the_frames_say_what_the_librarys_would(message: Message, name: str, largest: int) -> None:
    packed = published(message, CHANNEL, name=name, own="us", largest=largest)
    publish, header, *parts = _unpacked(b"".join(packed))
    assert isinstance(publish, Basic.Publish)
    assert isinstance(header, ContentHeader)
    assert dict(publish) == dict(
        Basic.Publish(exchange=message.exchange, routing_key=message.routing_key, mandatory=True)
    )
    assert header.body_size == len(message.body)
    expected = properties(message, "us")
    expected.message_id = name
    assert dict(header.properties) == dict(expected)
    assert b"".join(part.value for part in parts if isinstance(part, ContentBody)) == message.body
    assert len(parts) == -(-len(message.body) // (largest - 8))


def test_what_amqp_has_no_room_for_is_refused_and_the_next_message_is_unaffected() -> None:
    async def run() -> None:
        wire = _Wire()
        with pytest.raises(ValueError, match="range"):
            await wire.direct.publish(Message("", "q" * 256, b""))
        sending = asyncio.create_task(wire.direct.publish(Message("", "q", b"")))
        await asyncio.sleep(0)
        wire.hear(Basic.Ack(1))
        assert await sending is Published.CONFIRMED

    asyncio.run(run())


class _Wire:
    """The socket, and what was sent to it."""

    def __init__(self) -> None:
        self.sent = list[bytes]()
        self.direct = Direct(CHANNEL, self.sent.append, "us", LARGEST)
        self.reader = Reader(2**16, lambda: 0.0)
        self.reader.open(CHANNEL, self.direct)

    def hear(self, *answers: Frame) -> None:
        self.reader.feed_data(b"".join(frame.marshal(one, CHANNEL) for one in answers))


def _back(name: str, parts: list[bytes]) -> bytes:
    """Return the frames by which a broker returns a message."""
    header = ContentHeader(0, sum(map(len, parts)), Basic.Properties(message_id=name))
    told = frame.marshal(Basic.Return(312, "NO_ROUTE", "", "q"), CHANNEL)
    bodies = (frame.marshal(ContentBody(part), CHANNEL) for part in parts)
    return b"".join((told, frame.marshal(header, CHANNEL), *bodies))


PARTS = st.lists(st.binary(min_size=1, max_size=20), max_size=3)
FATES = st.lists(
    st.tuples(st.sampled_from(["", "a"]), st.sampled_from(Published)), min_size=1, max_size=12
)


@given(FATES, st.data())
def test_each_answer_comes_to_who_published_however_the_bytes_are_cut(
    named: list[tuple[str, Published]], data: st.DataObject
) -> None:
    async def run() -> None:
        wire = _Wire()
        names = [name for name, _ in named]  # two of one name are two all the same
        fates = [fate for _, fate in named]
        sending = [
            asyncio.create_task(wire.direct.publish(Message("", "q", b"", id=name or None)))
            for name in names
        ]
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        ids = [
            one.properties.message_id or ""
            for one in _unpacked(b"".join(wire.sent))
            if isinstance(one, ContentHeader)
        ]
        assert [name or given for name, given in zip(names, ids, strict=True)] == ids
        answers, tag = b"", 0
        while tag < len(fates):
            # One at a time, or all with the same answer up to some place; a return comes before.
            same = 1
            while tag + same < len(fates) and (fates[tag + same] is Published.NACKED) == (
                fates[tag] is Published.NACKED
            ):
                same += 1
            many = data.draw(st.integers(1, same))
            for number in range(tag, tag + many):
                if fates[number] is Published.RETURNED:
                    answers += _back(ids[number], data.draw(PARTS))
            tag += many
            kind = Basic.Nack if fates[tag - 1] is Published.NACKED else Basic.Ack
            answers += frame.marshal(kind(tag, multiple=many > 1), CHANNEL)
        cuts = data.draw(st.lists(st.integers(0, len(answers)), max_size=8))
        for begin, end in pairwise([0, *sorted(cuts), len(answers)]):
            wire.reader.feed_data(answers[begin:end])
        told = await asyncio.gather(*sending)
        assert sorted(zip(names, told, strict=True), key=str) == sorted(
            zip(names, fates, strict=True), key=str
        )

    asyncio.run(run())


def test_what_leaves_in_one_turn_of_the_loop_leaves_together_and_in_order() -> None:
    async def run() -> None:
        wire = _Wire()
        sending = [
            asyncio.create_task(wire.direct.publish(Message("", f"q{number}", b"body")))
            for number in range(3)
        ]
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        assert len(wire.sent) == 1
        keys = [
            one.routing_key for one in _unpacked(wire.sent[0]) if isinstance(one, Basic.Publish)
        ]
        assert keys == ["q0", "q1", "q2"]
        wire.hear(Basic.Ack(3, multiple=True))
        assert await asyncio.gather(*sending) == [Published.CONFIRMED] * 3

    asyncio.run(run())


def test_who_is_cancelled_keeps_no_answer_from_others() -> None:
    async def run() -> None:
        wire = _Wire()
        first, second = (
            asyncio.create_task(wire.direct.publish(Message("", "q", b"", id="same")))
            for _ in range(2)
        )
        await asyncio.sleep(0)
        first.cancel()
        await asyncio.gather(first, return_exceptions=True)
        wire.reader.feed_data(_back("same", [b"!"]))  # his
        wire.hear(Basic.Ack(2, multiple=True))
        assert await second is Published.CONFIRMED

    asyncio.run(run())


def test_what_is_no_answer_is_left_to_the_library() -> None:
    async def run() -> None:
        wire = _Wire()
        close = Channel.Close(404, "gone", 0, 0)
        wire.hear(close)
        wire.reader.feed_eof()
        assert await wire.reader.read() == frame.marshal(close, CHANNEL)

    asyncio.run(run())
