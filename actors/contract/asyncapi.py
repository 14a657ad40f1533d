"""The AsyncAPI 3.0 document: who says what where on the broker, as the service sees it."""

from __future__ import annotations

from typing import Any

from actors.broker.slots import BROADCAST_KEY, SLOTS
from actors.broker.topology import DEAD_LETTERS, DECISIONS, EVENTS
from actors.contract import examples, schemas
from actors.contract.messages import (
    BATCH,
    DEAD_LETTER,
    INPUTS,
    OUTPUTS,
    Schema,
    describe_model,
    full_type,
)
from statecharts.messages import batches, events
from statecharts.messages.outputs import Output, TurnOutput

BINDING = "0.3.0"
"""The version of AsyncAPI's binding for AMQP 0-9-1."""
PERSISTENT = 2
_SLOT: Schema = {
    "description": f"`crc32(utf8(table_id)) % {SLOTS}` in decimal: 4 for `table-7`, 55 for `t1`.",
    "examples": ["55"],
}
_WHOM: Schema = {
    "table": {"description": "The table_id, dots in it replaced by `-`.", "examples": ["t1"]},
    "seat": {"description": "The seat, from 1.", "examples": ["4"]},
}


def document() -> Schema:
    """Return the whole document, as JSON types."""
    return {
        "asyncapi": "3.0.0",
        "info": {
            "title": "seatwarden",
            "version": "1",
            "description": "Decides, by a published policy, what happens to a poker player who "
            "loses his connection on his turn. Every message is a CloudEvent 1.0 in structured "
            "JSON mode. Fields and messages are added and never taken away: ignore what you do not "
            "know. A message may be refused although it is valid, for what these schemas cannot "
            f"say: {'; '.join(schemas.EXTRA_CONSTRAINTS)}.",
            "license": {"name": "MIT"},
        },
        "defaultContentType": events.CONTENT_TYPE,
        "servers": {
            "broker": {
                "host": "localhost:5672",
                "protocol": "amqp",
                "protocolVersion": "0-9-1",
                "description": "Your RabbitMQ, 3.10 to 4.x.",
            }
        },
        "channels": _channels(),
        "operations": _operations(),
        "components": {"messages": _messages(), "schemas": _schemas()},
    }


def _named(name: str) -> str:
    """Return a message's name as the document's keys have it.

    >>> _named("turn.started"), _named("dead-letter")
    ('turnStarted', 'deadLetter')
    """
    first, *rest = name.replace("-", ".").split(".")
    return first + "".join(part.title() for part in rest)


def _exchange(name: str) -> Schema:
    exchange = {"name": name, "type": "topic", "durable": True, "autoDelete": False, "vhost": "/"}
    return {"amqp": {"is": "routingKey", "exchange": exchange, "bindingVersion": BINDING}}


def _messages_of(*names: str) -> Schema:
    return {_named(name): {"$ref": f"#/components/messages/{_named(name)}"} for name in names}


def _channels() -> Schema:
    of_slots = [name for name, one in INPUTS.items() if one.about != "all"]
    of_all = [name for name, one in INPUTS.items() if one.about == "all"]
    return {
        "events": {
            "address": "{slot}.{more}",
            "title": "Events of a table",
            "description": f"Publish to the exchange {EVENTS}: persistent, mandatory, with "
            "confirms, and again (the same bytes) until confirmed and not returned.",
            "parameters": {
                "slot": _SLOT,
                "more": {"description": "Anything, such as the table.", "examples": ["t1"]},
            },
            "messages": _messages_of(*of_slots, BATCH),
            "bindings": _exchange(EVENTS),
        },
        "eventsForAll": {
            "address": BROADCAST_KEY,
            "title": "Events for all tables",
            "description": f"Publish to the exchange {EVENTS}, with this routing key.",
            "messages": _messages_of(*of_all, BATCH),
            "bindings": _exchange(EVENTS),
        },
        **{_named(name): _decisions(output) for name, output in OUTPUTS.items()},
        "deadLetters": {
            "address": DEAD_LETTERS,
            "title": "Dead letters",
            "description": "Refused messages, for operators: read with `seatwarden dead-letters`.",
            "messages": _messages_of(DEAD_LETTER),
            "bindings": {
                "amqp": {
                    "is": "queue",
                    "queue": {
                        "name": DEAD_LETTERS,
                        "durable": True,
                        "exclusive": False,
                        "autoDelete": False,
                        "vhost": "/",
                    },
                    "bindingVersion": BINDING,
                }
            },
        },
    }


def _decisions(output: type[Output]) -> Schema:
    """Return the channel of an output: bind a durable queue of your own to its exchange."""
    is_of_a_seat = issubclass(output, TurnOutput)
    known = "" if is_of_a_seat else " What is not known is `-`."
    return {
        "address": f"{output.name}.{{table}}.{{seat}}",
        "title": describe_model(output),
        "description": f"Bind a durable queue of your own to the exchange {DECISIONS} before the "
        f"first event, with the key `{output.name}.#`.{known}",
        "parameters": _WHOM,
        "messages": _messages_of(output.name),
        "bindings": _exchange(DECISIONS),
    }


def _operations() -> Schema:
    receives = {"bindings": {"amqp": {"ack": True, "bindingVersion": BINDING}}}
    sends = {
        "bindings": {
            "amqp": {
                "deliveryMode": PERSISTENT,
                "mandatory": True,
                "bindingVersion": BINDING,
            }
        }
    }
    return {
        "receiveEvents": {
            "action": "receive",
            "channel": {"$ref": "#/channels/events"},
            "summary": "Gateways and engines say what happens at a table.",
            **receives,
        },
        "receiveEventsForAll": {
            "action": "receive",
            "channel": {"$ref": "#/channels/eventsForAll"},
            "summary": "A gateway says that all it has said of sessions is void.",
            **receives,
        },
        **{
            _named(f"send.{name}"): {
                "action": "send",
                "channel": {"$ref": f"#/channels/{_named(name)}"},
                "summary": describe_model(output),
                **sends,
            }
            for name, output in OUTPUTS.items()
        },
        "sendDeadLetter": {
            "action": "send",
            "channel": {"$ref": "#/channels/deadLetters"},
            "summary": "A refused message is kept, with the reason in its headers.",
            **sends,
        },
    }


def _messages() -> Schema:
    found = {}
    for name in (*INPUTS, *OUTPUTS):
        schema = _schema(name)
        found[_named(name)] = {
            "name": full_type(name),
            "title": name,
            "summary": schema["description"],
            "contentType": events.CONTENT_TYPE,
            "payload": {"$ref": f"#/components/schemas/{_named(name)}"},
            "examples": [{"payload": one} for one in schema["examples"]],
        }
    found[_named(BATCH)] = {
        "name": BATCH,
        "title": BATCH,
        "summary": schemas.batch_schema()["description"],
        "contentType": batches.CONTENT_TYPE,
        "payload": {"$ref": f"#/components/schemas/{_named(BATCH)}"},
        "examples": [{"payload": examples.BATCH}],
    }
    letter = schemas.dead_letter_schema()
    found[_named(DEAD_LETTER)] = {
        "name": DEAD_LETTER,
        "title": DEAD_LETTER,
        "summary": letter["description"],
        "headers": {"$ref": f"#/components/schemas/{_named(DEAD_LETTER)}"},
        "payload": {"description": "The bytes that came, whatever they are."},
        "examples": [{"headers": examples.DEAD_LETTER, "payload": _refused_payload()}],
    }
    return found


def _schema(name: str) -> Schema:
    return schemas.input_schema(name) if name in INPUTS else schemas.output_schema(name)


def _schemas() -> Schema:
    """Return the schemas, in the dialect of the document (which knows all their keywords)."""
    found: dict[str, Any] = {_named(name): _schema(name) for name in (*INPUTS, *OUTPUTS)}
    found[_named(BATCH)] = {
        **schemas.batch_schema(),
        "items": {"oneOf": [{"$ref": f"#/components/schemas/{_named(name)}"} for name in INPUTS]},
    }
    found[_named(DEAD_LETTER)] = schemas.dead_letter_schema()
    for schema in found.values():
        del schema["$schema"], schema["examples"]
    return found


def _refused_payload() -> Schema:
    """Return a message that was refused for what the example's headers say."""
    (turn, *_) = examples.input_examples("turn.started")
    return {**turn, "id": "9f2c-0", "data": {**turn["data"], "to_call": 0.5}}
