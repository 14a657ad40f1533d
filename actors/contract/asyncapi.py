"""Generate the AsyncAPI 3.0 document. `send` and `receive` are from the service's viewpoint."""

from actors.broker.slots import BROADCAST_KEY, GROUPS, HEARTBEAT_KEY, SLOTS
from actors.broker.topology import DEAD_LETTERS, DECISIONS, EVENTS
from actors.contract import examples, schemas
from actors.contract.messages import BATCH, DEAD_LETTER, OUTPUTS, Schema, describe_model
from statecharts.messages import batches, events
from statecharts.messages.outputs import MAX_TOKEN_BYTES, Output, TableState, TurnOutput
from statecharts.messages.payloads import EVENT_TYPES, Scope, full_type

BINDING_VERSION = "0.3.0"
"""The version of AsyncAPI's binding for AMQP 0-9-1."""
PERSISTENT = 2
_SLOT_PARAMETER: Schema = {
    "description": f"`crc32(utf8(table_id)) % {SLOTS}` in decimal: 4 for `table-7`, 55 for `t1`. "
    f"A batch for several slots uses their slot group instead: {', '.join(GROUPS)}.",
    "examples": ["55", "32-63"],
}
_TOKEN = (
    "The characters `%.*#` become `%25`, `%2E`, `%2A` and `%23`. If the result is over "
    f"{MAX_TOKEN_BYTES} bytes, use `%%` and the first 32 hex digits of the original's SHA-256."
)
_SEAT_PARAMETERS: Schema = {
    "table": {"description": f"The table id. {_TOKEN}", "examples": ["t1"]},
    "seat": {"description": "The seat number, starting at 1.", "examples": ["4"]},
    "recipient": {
        "description": f"The `source` of the turn's engine, or of a rejected event. {_TOKEN}",
        "examples": ["/engine/1"],
    },
}


def document() -> Schema:
    """Return the whole document, as JSON types."""
    return {
        "asyncapi": "3.0.0",
        "info": {
            "title": "seatwarden",
            "version": "1",
            "description": "Applies a poker room's disconnection policy to players who disconnect "
            "during their turn. Every message is a CloudEvent 1.0 in structured JSON mode; inputs "
            "may also use binary mode. Later "
            "versions may add fields and message types, so ignore unknown ones. The service also "
            "enforces these rules, which the schemas cannot "
            f"express: {'; '.join(schemas.EXTRA_CONSTRAINTS)}.",
            "license": {"name": "MIT"},
        },
        "defaultContentType": events.CONTENT_TYPE,
        "servers": {
            "broker": {
                "host": "localhost:5672",
                "protocol": "amqp",
                "protocolVersion": "0-9-1",
                "description": "RabbitMQ 3.10 to 4.x.",
            }
        },
        "channels": _channels(),
        "operations": _operations(),
        "components": {"messages": _messages(), "schemas": _schemas()},
    }


def _camel_case(name: str) -> str:
    """Convert a message name to a document key.

    >>> _camel_case("turn.started"), _camel_case("dead-letter")
    ('turnStarted', 'deadLetter')
    """
    first, *rest = name.replace("-", ".").split(".")
    return first + "".join(part.title() for part in rest)


def _bindings(fields: Schema) -> Schema:
    return {"amqp": {**fields, "bindingVersion": BINDING_VERSION}}


def _exchange(name: str) -> Schema:
    exchange = {"name": name, "type": "topic", "durable": True, "autoDelete": False, "vhost": "/"}
    return _bindings({"is": "routingKey", "exchange": exchange})


def _message_references(*names: str) -> Schema:
    return {
        _camel_case(name): {"$ref": f"#/components/messages/{_camel_case(name)}"} for name in names
    }


def _channels() -> Schema:
    global_events = [name for name in EVENT_TYPES if EVENT_TYPES[name].scope is Scope.GLOBAL]
    table_events = [name for name in EVENT_TYPES if name not in global_events]
    durable = {"durable": True, "exclusive": False, "autoDelete": False, "vhost": "/"}
    return {
        "events": {
            "address": "{slot}.{suffix}",
            "title": "Seat and table events",
            "description": f"Publish to the exchange {EVENTS} as persistent and mandatory, with "
            "publisher confirms. Resend the same bytes until they are confirmed and not returned.",
            "parameters": {
                "slot": _SLOT_PARAMETER,
                "suffix": {"description": "Any text, such as the table id.", "examples": ["t1"]},
            },
            "messages": _message_references(*table_events, BATCH),
            "bindings": _exchange(EVENTS),
        },
        "eventsForAll": {
            "address": BROADCAST_KEY,
            "title": "Events for all tables",
            "description": f"Publish to the exchange {EVENTS}, with this routing key.",
            "messages": _message_references(*global_events, BATCH),
            "bindings": _exchange(EVENTS),
        },
        "heartbeats": {
            "address": HEARTBEAT_KEY,
            "title": "Gateway heartbeats",
            "description": "Use this routing key for all but the first heartbeat after a reset.",
            "messages": _message_references("gateway.heartbeat"),
            "bindings": _exchange(EVENTS),
        },
        **{_camel_case(name): _output_channel(output) for name, output in OUTPUTS.items()},
        "deadLetters": {
            "address": DEAD_LETTERS,
            "title": "Dead letters",
            "description": "Rejected messages. Inspect them with `seatwarden dead-letters`.",
            "messages": _message_references(DEAD_LETTER),
            "bindings": _bindings({"is": "queue", "queue": {"name": DEAD_LETTERS, **durable}}),
        },
    }


def _output_channel(output: type[Output]) -> Schema:
    if output is TableState:
        return {
            "address": None,
            "title": describe_model(output),
            "description": "Sent once to the query's `reply_to`, with its `correlation_id`. "
            "The reply to a rejected query is `event.refused`.",
            "messages": _message_references(output.name, "event.refused"),
        }
    always_has_seat = issubclass(output, TurnOutput)
    note = "" if always_has_seat else " An unknown table, seat or recipient is `%`."
    return {
        "address": f"{output.name}.{{table}}.{{seat}}.{{recipient}}",
        "title": describe_model(output),
        "description": f"Published to the exchange {DECISIONS}. The binding `*.*.*.*.<recipient>` "
        f"selects one engine's messages, and `{output.name}.#` all of this type.{note}",
        "parameters": _SEAT_PARAMETERS,
        "messages": _message_references(output.name),
        "bindings": _exchange(DECISIONS),
    }


def _operations() -> Schema:
    def operation(action: str, channel: str, summary: str) -> Schema:
        publishing = {"deliveryMode": PERSISTENT, "mandatory": True}
        return {
            "action": action,
            "channel": {"$ref": f"#/channels/{channel}"},
            "summary": summary,
            "bindings": _bindings(publishing if action == "send" else {"ack": True}),
        }

    return {
        "receiveEvents": operation(
            "receive", "events", "Receive seat and table events from engines and gateways."
        ),
        "receiveEventsForAll": operation(
            "receive",
            "eventsForAll",
            "Receive events that apply to all tables, such as a gateway reset.",
        ),
        "receiveHeartbeats": operation("receive", "heartbeats", "Receive gateway heartbeats."),
        **{
            _camel_case(f"send.{name}"): operation("send", _camel_case(name), describe_model(model))
            for name, model in OUTPUTS.items()
        },
        "sendDeadLetter": operation(
            "send", "deadLetters", "Store a rejected message, with the reason in its headers."
        ),
    }


def _messages() -> Schema:
    components, by_name = {}, schemas.all_schemas()
    dead_letter = by_name.pop(DEAD_LETTER)
    for name, schema in by_name.items():
        components[_camel_case(name)] = {
            "name": full_type(name),
            "title": name,
            "summary": schema["description"],
            "contentType": events.CONTENT_TYPE,
            "payload": {"$ref": f"#/components/schemas/{_camel_case(name)}"},
            "examples": [{"payload": example} for example in schema["examples"]],
        }
    components[BATCH] |= {"name": BATCH, "contentType": batches.CONTENT_TYPE}
    components[_camel_case(DEAD_LETTER)] = {
        "name": DEAD_LETTER,
        "title": DEAD_LETTER,
        "summary": dead_letter["description"],
        "headers": {"$ref": f"#/components/schemas/{_camel_case(DEAD_LETTER)}"},
        "payload": {"description": "The original message body, which may not be valid JSON."},
        "examples": [{"headers": examples.DEAD_LETTER, "payload": _rejected_payload()}],
    }
    return components


def _schemas() -> Schema:
    """Return the schemas without `$schema`: AsyncAPI's own dialect supports all their keywords."""
    components = {_camel_case(name): schema for name, schema in schemas.all_schemas().items()}
    inputs = [{"$ref": f"#/components/schemas/{_camel_case(name)}"} for name in EVENT_TYPES]
    components[BATCH]["items"] = {"oneOf": inputs}
    for schema in components.values():
        del schema["$schema"], schema["examples"]
    return components


def _rejected_payload() -> Schema:
    """Return the invalid event that matches the example dead letter's headers."""
    (turn, *_) = examples.input_examples("turn.started")
    return {**turn, "id": "9f2c-0", "data": {**turn["data"], "to_call": 0.5}}
