"""The AMQP messages that publish a shard's outputs."""

import dataclasses
from collections.abc import Iterable

from pydantic_core import to_json

from actors.broker.topology import DECISIONS
from actors.broker.transport import Message
from statecharts.messages import batches
from statecharts.messages.outputs import DecisionMade, Output, SeatChanged, TableTaken, gateway_key


def output_message(output: Output, gateways: Iterable[str] = ()) -> Message:
    """Return the message that publishes an output, with a copy for each of these gateways."""
    # `seat.changed` is sent without AMQP's `mandatory` flag, because subscribing to it is optional.
    # With the flag, the broker would return each message that has no subscriber, which doubles the
    # cost of a publish. `table.taken` usually goes to an engine that has exited, which is no fault.
    mandatory = not isinstance(output, SeatChanged | TableTaken)
    bcc = tuple(map(gateway_key, gateways))
    event = output.cloudevent()
    if isinstance(output, DecisionMade) and output.is_batched:
        body = to_json([event])
        return Message(DECISIONS, output.routing_key, body, batches.CONTENT_TYPE, id=event["id"])
    return Message(
        DECISIONS, output.routing_key, to_json(event), id=event["id"], mandatory=mandatory, bcc=bcc
    )


def merge_batches(messages: Iterable[Message]) -> list[Message]:
    """Join each engine's batches of decisions into as few as the size limits allow.

    A joined batch takes the place and the id of its first decision, so no decision is delayed.
    """
    groups: list[list[Message]] = []
    open_batches: dict[str, tuple[list[Message], int]] = {}
    for message in messages:
        if message.exchange != DECISIONS or message.content_type != batches.CONTENT_TYPE:
            groups.append([message])
            continue
        group, size = open_batches.get(message.routing_key, ([], 0))
        size += len(message.body)
        is_full = len(group) >= batches.MAX_EVENTS or size > batches.MAX_BYTES
        if not group or is_full:
            group = []
            size = len(message.body)
            groups.append(group)
        group.append(message)
        open_batches[message.routing_key] = group, size
    return [_join(group) for group in groups]


def _join(group: list[Message]) -> Message:
    if len(group) == 1:
        return group[0]
    body = b"[%b]" % b",".join(message.body[1:-1] for message in group)
    return dataclasses.replace(group[0], body=body)
