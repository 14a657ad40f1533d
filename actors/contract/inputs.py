"""The schemas of what is published to us, from the models that read it.

Whatever the decoder takes is valid; what is valid it takes too, but for what JSON Schema cannot say
(`NOT_SAID`).
"""

from __future__ import annotations

from actors.contract import examples, shaping
from actors.contract.messages import BATCH, INPUTS, About, Input, Schema, full_type, said_of
from statecharts.base import time as instants
from statecharts.base.states import Trigger
from statecharts.messages.batches import MAX_EVENTS
from statecharts.messages.events import MAX_BYTES, MAX_DEPTH, TABLE
from statecharts.messages.payloads import MAX_STRING, TURNS

NOT_SAID = (
    f"the bounds of a message ({MAX_BYTES // 1024} KiB, {MAX_DEPTH} levels)",
    f"that names and unknown strings in it have at most {MAX_STRING} characters",
    "that a stamp is a time that there is, in the years 1970 to 8999, and no leap second",
    "that an integer is not written as 100.0 or 1e2",
    "that `contributed` is not above the sum of `pots`",
    "what depends on what was heard before (`unknown-card`, `stale`)",
    "that a betting turn has chips (`no-decision-to-make`), and that its policy is known",
)
"""Why a message may be refused although it is valid."""

STAMP: Schema = {"type": "string", "format": "date-time", "pattern": f"^{instants.FORM}$"}
_TEXT: Schema = {"type": "string", "minLength": 1, "maxLength": MAX_STRING}
_SUBJECTS: dict[About, Schema] = {
    "seat": {
        "type": "string",
        "pattern": f"^{TABLE}/(10|[1-9])$",
        "description": "`<table_id>/<seat>`, seats 1 to 10.",
    },
    "table": {"type": "string", "pattern": f"^{TABLE}$", "description": "`<table_id>`."},
}


def of_input(name: str) -> Schema:
    """Return the schema of a message, the whole CloudEvent."""
    one = INPUTS[name]
    data, needs_data = _data(one)
    subject = _SUBJECTS.get(one.about)
    properties: Schema = {
        "specversion": shaping.VERSION,
        "id": {**_TEXT, "description": "Unique per `source`; the same when it is published again."},
        "source": {
            **_TEXT,
            "description": "Who says it: a URI reference such as `/engines/ring-3`.",
        },
        "type": shaping.type_(full_type(name)),
        "time": {
            **STAMP,
            "description": "When it happened, by the source's clock: RFC 3339 with an offset.",
        },
        **({} if subject is None else {"subject": subject}),
        "traceparent": {
            "description": "W3C Trace Context, passed on; what is none is left out, never refused."
        },
        "tracestate": {"description": "W3C Trace Context, passed on."},
        "arrival": {
            **STAMP,
            "description": "For `seatwarden simulate` alone: when it arrives, if not at `time`.",
        },
        "data": data,
    }
    required = ["specversion", "id", "source", "type", "time"]
    required += [] if subject is None else ["subject"]
    required += ["data"] if needs_data else []
    return shaping.message(
        full_type(name), said_of(one.model), properties, required, examples.of_input(name)
    )


def batch() -> Schema:
    """Return the schema of a batch.

    An element that is not valid is refused alone; it does not make the others invalid.
    """
    schemas = [of_input(name) for name in INPUTS]
    for schema in schemas:
        del schema["$schema"], schema["examples"]
    return {
        "$schema": shaping.DIALECT,
        "title": BATCH,
        "description": "Many events of one slot in one message, taken in their order. Each has its "
        "own verdict: one that is refused leaves the others as they are.",
        "type": "array",
        "minItems": 1,
        "maxItems": MAX_EVENTS,
        "items": {"oneOf": schemas},
        "examples": [examples.BATCH],
    }


def _data(one: Input) -> tuple[Schema, bool]:
    """Return the schema of a payload, and whether it must be there."""
    if one.name == Trigger.TURN_STARTED:
        kinds = [shaping.plain(model.model_json_schema()) for model in TURNS.values()]
        return {"description": "By its `kind`.", "oneOf": kinds}, True
    data = shaping.plain(one.model.model_json_schema())
    del data["description"]  # the message has it
    if data.get("required"):
        return data, True
    return shaping.or_null(data), False
