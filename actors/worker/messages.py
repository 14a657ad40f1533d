"""The messages that the service sends: outputs, dead letters, and events moved to their slot."""

from __future__ import annotations

from actors.broker.slots import BROADCAST_KEY, routing_key
from actors.broker.topology import DEAD_LETTER_EXCHANGE, DECISIONS, EVENTS
from actors.broker.transport import ORIGINAL_PUBLISHER_HEADER, Delivery, Headers, Message
from statecharts.base.states import State, Trigger
from statecharts.base.time import to_rfc3339
from statecharts.messages import batches, events
from statecharts.messages.errors import EventRejectedError
from statecharts.messages.outputs import Output, SeatChanged

REROUTED = "seatwarden-rerouted"
"""Header of an event that was moved: it is moved once."""
REDRIVEN = "seatwarden-redriven"
"""Header of an event that comes from the dead letters: how often it has been there."""
FIRST_REJECTED = "seatwarden-first-refused"
"""Header beside that: when it was refused for the first time, RFC 3339."""

MAX_TIMESTAMP_LENGTH = 64
"""Characters: publishers may put anything into a header, and it goes on from there."""
PUBLISHER = "publisher"
"""Header of a dead letter: who has published its event, if the broker vouches for him."""

_OF_MOST_TURNS = ({State.IDLE, State.ACTING}, {State.IDLE, State.DISCARDING})


def should_publish(output: Output, *, all_changes: bool) -> bool:
    """Say whether an output is published: not, unless asked for, what most turns are."""
    return (
        all_changes
        or not isinstance(output, SeatChanged)
        or {output.from_, output.to} not in _OF_MOST_TURNS
        or output.trigger is Trigger.DEADLINE  # the turn is left to the engine, which must hear it
        or output.starts_late  # who waits no longer than the start has said would close it too early
    )


def output_message(output: Output) -> Message:
    """Return the message that publishes an output."""
    return Message(DECISIONS, output.routing_key, output.encode(), id=output.id())


def dead_letter(
    delivery: Delivery, refusal: EventRejectedError, received: int, principal: str | None = None
) -> Message:
    """Return the dead letter of a refused delivery: the original bytes, and why.

    `speaker` is who has said it first, by the broker's word.
    """
    headers = {
        "code": refusal.code.value,
        "detail": refusal.detail,
        "received": to_rfc3339(received),
        **({} if principal is None else {PUBLISHER: principal}),
        **_redrive_headers(delivery),
    }
    body = delivery.body
    content_type = batches.CONTENT_TYPE if batches.is_batch(body) else events.CONTENT_TYPE
    return Message(DEAD_LETTER_EXCHANGE, refusal.code.value, body, content_type, headers=headers)


def unbatch(delivery: Delivery, element: bytes, speaker: str | None = None) -> Message:
    """Return an event of a batch on its way to come again, to the same slot, alone."""
    headers = {**relay_headers(speaker), **_redrive_headers(delivery)}
    # Keep only the slot: replacing invalid UTF-8 may have made the rest of the key too long.
    slot, dot, _ = delivery.routing_key.partition(".")
    return Message(EVENTS, f"{slot}{dot}{'apart' if dot else ''}", element, headers=headers)


def reroute(delivery: Delivery, table_id: str, speaker: str | None = None) -> Message:
    """Return an event on its way to its right slot; `table_id` "" for what goes to all shards."""
    key = routing_key(table_id) if table_id else BROADCAST_KEY
    headers = {REROUTED: 1, **relay_headers(speaker), **_redrive_headers(delivery)}
    return Message(EVENTS, key, delivery.body, headers=headers)


def relay_headers(speaker: str | None) -> Headers:
    """Return the header that says for whom a message is published again; nobody: none."""
    return {} if speaker is None else {ORIGINAL_PUBLISHER_HEADER: speaker}


def was_rerouted(delivery: Delivery) -> bool:
    """Say whether an event has been moved already."""
    return REROUTED in delivery.headers


def _redrive_headers(delivery: Delivery) -> Headers:
    """Return the headers that say how often it was redriven, and when it was refused first.

    So nobody redrives it for ever, and the time of the first refusal is not lost.
    """
    times, first = delivery.headers.get(REDRIVEN), delivery.headers.get(FIRST_REJECTED)
    if not isinstance(times, int):
        return {}
    if not isinstance(first, str) or len(first) > MAX_TIMESTAMP_LENGTH:
        return {REDRIVEN: times}
    return {REDRIVEN: times, FIRST_REJECTED: first}
