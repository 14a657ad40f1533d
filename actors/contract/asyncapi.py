"""Generate the AsyncAPI 3.0 document from `asyncapi.yaml` and the message models."""

from actors.broker.slots import BROADCAST_KEY, GROUPS, HEARTBEAT_KEY, SLOTS
from actors.broker.topology import DEAD_LETTERS, DECISIONS, ENGINE_EVENTS, GATEWAY_EVENTS
from actors.contract import examples, schemas
from actors.contract.messages import (
    BATCH,
    DEAD_LETTER,
    OUTPUTS,
    Schema,
    describe_model,
    load_template,
)
from statecharts.messages import batches, events
from statecharts.messages.outputs import (
    MAX_TOKEN_BYTES,
    DecisionMade,
    Output,
    SeatChanged,
    TableState,
    TurnOutput,
)
from statecharts.messages.payloads import EVENT_TYPES, Role, Scope, full_type

DECISION_BATCH = "decision-batch"
CHANGE_BATCH = "change-batch"


def document() -> Schema:
    """Return the whole document, as JSON types."""
    global_events = [name for name in EVENT_TYPES if EVENT_TYPES[name].scope is Scope.GLOBAL]
    table_events = [name for name in EVENT_TYPES if name not in global_events]
    engine_events = [name for name in table_events if Role.ENGINE in EVENT_TYPES[name].roles]
    gateway_events = [name for name in table_events if Role.GATEWAY in EVENT_TYPES[name].roles]
    result = load_template(
        "asyncapi.yaml",
        BROADCAST_KEY=BROADCAST_KEY,
        DEAD_LETTERS=DEAD_LETTERS,
        DECISIONS=DECISIONS,
        ENGINE_EVENTS=_message_references(*engine_events, BATCH),
        ENGINE_EXCHANGE=ENGINE_EVENTS,
        EXTRA_CONSTRAINTS="; ".join(schemas.EXTRA_CONSTRAINTS),
        GATEWAY_EVENTS=_message_references(*gateway_events, BATCH),
        GATEWAY_EXCHANGE=GATEWAY_EVENTS,
        GLOBAL_EVENTS=_message_references(*global_events, BATCH),
        GROUPS=", ".join(GROUPS),
        HEARTBEAT_KEY=HEARTBEAT_KEY,
        MAX_TOKEN_BYTES=MAX_TOKEN_BYTES,
        SLOTS=SLOTS,
    )

    shared = result.pop("output_channel")
    operations = result["operations"]
    for name, output in OUTPUTS.items():
        result["channels"][_camel_case(name)] = _output_channel(output, shared)
        operations[_camel_case(f"send.{name}")] = operations["sendDeadLetter"] | {
            "channel": {"$ref": f"#/channels/{_camel_case(name)}"},
            "summary": describe_model(output),
        }
    decisions = result["channels"][_camel_case(DecisionMade.name)]
    decisions["messages"] |= _message_references(DECISION_BATCH)
    decisions["description"] += " In the key of a batch, the table and the seat are `%`."
    changes = result["channels"][_camel_case(SeatChanged.name)]
    changes["messages"] |= _message_references(CHANGE_BATCH)
    changes["description"] += " The key of a batch is `seat.changes.%.%.<recipient>`."
    return {**result, "components": {"messages": _messages(), "schemas": _schemas()}}


def _camel_case(name: str) -> str:
    """Convert a message name to a document key.

    >>> _camel_case("turn.started"), _camel_case("dead-letter")
    ('turnStarted', 'deadLetter')
    """
    first, *rest = name.replace("-", ".").split(".")
    return first + "".join(part.title() for part in rest)


def _message_references(*names: str) -> Schema:
    return {
        _camel_case(name): {"$ref": f"#/components/messages/{_camel_case(name)}"} for name in names
    }


def _output_channel(output: type[Output], shared: Schema) -> Schema:
    if output is TableState:
        return {
            "address": None,
            "title": describe_model(output),
            "description": "Sent once to the query's `reply_to`, with its `correlation_id`. "
            "The reply to a refused query is `event.refused`.",
            "messages": _message_references(output.name, "event.refused"),
        }
    always_has_seat = issubclass(output, TurnOutput)
    note = "" if always_has_seat else " An unknown table, seat or recipient is `%`."
    return {
        "address": f"{output.name}.{{table}}.{{seat}}.{{recipient}}",
        "title": describe_model(output),
        "description": f"Published to the exchange {DECISIONS}. The binding `*.*.*.*.<recipient>` "
        f"selects one engine's messages, and `{output.name}.#` all of this type.{note}",
        "messages": _message_references(output.name),
        **shared,
    }


def _messages() -> Schema:
    components = {}
    by_name = schemas.message_schemas()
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
    for name, output, summary in (
        (DECISION_BATCH, DecisionMade, "Decisions for turns that started with `batch_decision`."),
        (CHANGE_BATCH, SeatChanged, "Changes for a recipient that has sent `batch_changes`."),
    ):
        single = components[_camel_case(output.name)]
        components[_camel_case(name)] = {
            "name": name,
            "title": name,
            "summary": summary,
            "contentType": batches.CONTENT_TYPE,
            "payload": {"type": "array", "minItems": 1, "items": single["payload"]},
            "examples": [{"payload": [single["examples"][0]["payload"]]}],
        }
    components[_camel_case(DEAD_LETTER)] = {
        "name": DEAD_LETTER,
        "title": DEAD_LETTER,
        "summary": dead_letter["description"],
        "headers": {"$ref": f"#/components/schemas/{_camel_case(DEAD_LETTER)}"},
        "payload": {"description": "The original message body, which may not be valid JSON."},
        "examples": [{"headers": examples.DEAD_LETTER, "payload": _refused_payload()}],
    }
    return components


def _schemas() -> Schema:
    """Return the message schemas, for the document's `components`.

    `$schema` is removed, because AsyncAPI's own dialect supports all the keywords that they use.
    """
    components = {_camel_case(name): schema for name, schema in schemas.message_schemas().items()}
    inputs = [{"$ref": f"#/components/schemas/{_camel_case(name)}"} for name in EVENT_TYPES]
    components[BATCH]["items"] = {"oneOf": inputs}
    for schema in components.values():
        del schema["$schema"]
        del schema["examples"]
    return components


def _refused_payload() -> Schema:
    """Return the invalid event that matches the example dead letter's headers."""
    turn = examples.input_examples("turn.started")[0]
    return {**turn, "id": "9f2c-0", "data": {**turn["data"], "to_call": 0.5}}
