"""Events that the decoder and the JSON Schemas must both reject, each with a test id.

A `sole` session replaces the player's other sessions.
"""

from collections.abc import Iterator
from typing import Any

from actors.contract import examples
from statecharts.messages.payloads import EVENT_TYPES
from tests.support.schemas import message_validator

Event = dict[str, Any]
Case = tuple[str, Event]


def with_data(name: str, **data: Any) -> Event:
    """Return an example event with payload fields overridden. The value `...` removes a field."""
    event = examples.input_examples(name)[0]
    changed = {**event.get("data", {}), **data}
    return {**event, "data": {key: value for key, value in changed.items() if value is not ...}}


def with_attributes(**attributes: Any) -> Event:
    """Return a `turn.started` with attributes overridden. The value `...` removes an attribute."""
    changed = {**with_data("turn.started"), **attributes}
    return {key: value for key, value in changed.items() if value is not ...}


def _envelope_cases() -> Iterator[Case]:
    for name in ("specversion", "id", "source", "type", "time", "subject", "data"):
        yield f"no {name}", with_attributes(**{name: ...})
        yield f"null as {name}", with_attributes(**{name: None})
        yield f"a number as {name}", with_attributes(**{name: 1})
    for name in ("id", "source", "type"):
        yield f"empty {name}", with_attributes(**{name: ""})
    yield "another version of CloudEvents", with_attributes(specversion="0.3")
    yield "a long id", with_attributes(id="x" * 257)
    yield "an unknown type", with_attributes(type="seatwarden.turn.started.v2")
    yield "an output", with_attributes(type="seatwarden.decision.made.v1")
    for time in (
        "2026-03-01T20:15:00",
        "2026-03-01",
        "2026-03-01 20:15:00Z",
        "20:15:00Z",
        "2026-03-01T20:15:00+0100",
        "2026-03-01T20:15:00Z\n",
        "２０２６-03-01T20:15:00Z",
    ):
        yield f"the time {time!r}", with_attributes(time=time)
        yield f"the arrival {time!r}", with_attributes(arrival=time)
    for subject in ("t1", "t1/-1", "t1/11", "t1/04", "/4", "t1/4/4", "t\t1/4", "t1/4\n", "t1/٤",
                    "t" * 65 + "/4"):  # fmt: skip
        yield f"the subject {subject!r}", with_attributes(subject=subject)
    yield "table event with a seat subject", {**with_data("hand.ended"), "subject": "t1/4"}


def _turn_cases() -> Iterator[Case]:
    for name in ("hand_id", "turn_id", "player_id", "turn_seconds", "format", "to_call",
                 "contributed", "pots", "big_blind"):  # fmt: skip
        yield f"a turn without {name}", with_data("turn.started", **{name: ...})
        yield f"a turn with null as {name}", with_data("turn.started", **{name: None})
        yield f"empty {name}", with_data("turn.started", **{name: ""})
    for name in ("hand_id", "turn_id", "player_id", "variant", "street", "policy"):
        yield f"a number as {name}", with_data("turn.started", **{name: 7})
        yield f"long {name}", with_data("turn.started", **{name: "x" * 257})
    for seconds in (0, -1, 600.5, 1e9, "20", True, [20]):
        yield f"{seconds!r} seconds", with_data("turn.started", turn_seconds=seconds)
        yield f"extension of {seconds!r} seconds", with_data("turn.extended", seconds=seconds)
    yield "unknown format", with_data("turn.started", format="sng")
    for kind in ("fold", 0, 1, ["betting"]):
        yield f"kind {kind!r}", with_data("turn.started", kind=kind)
    for connected in (1, "true", "yes"):
        yield f"connected {connected!r}", with_data("turn.started", connected=connected)


def _amount_cases() -> Iterator[Case]:
    for amount in (0.5, -1, "-1", "1e", "1,5", ".", " 1", True, [1], 10**38, "٣", "0" * 257):
        for name in ("to_call", "contributed", "big_blind", "stack", "contributed_voluntarily"):
            yield f"{amount!r} as {name}", with_data("turn.started", **{name: amount})
        yield f"{amount!r} in a pot", with_data("turn.started", pots=[450, amount])
    yield "mixed units", with_data("turn.started", to_call="1.00")
    yield "mixed units in pots", with_data("turn.started", pots=[450, "1.20"])
    yield "mixed units with a string zero", with_data("turn.started", to_call="0")
    yield "no pots", with_data("turn.started", pots=[])


def _betting_cases() -> Iterator[Case]:
    for pots in (450, {"main": 450}, [[450]], [None]):
        yield f"pots {pots!r}", with_data("turn.started", pots=pots)
    for bank in (-1, "30", 10**9 + 1, True):
        yield f"a time bank of {bank!r}", with_data("turn.started", time_bank_seconds=bank)
    for uses in (-1, 1.5, "1", 1_000_001, True):
        yield f"protection {uses!r}", with_data("turn.started", protection_left=uses)


def _card_cases() -> Iterator[Case]:
    discard = examples.input_examples("turn.started")[2]
    for cards in (["As"], [], ["As"] * 2, ["As", ""], ["As", "x" * 9], ["As", 7], "As7d", None,
                  [f"#{number}" for number in range(6)]):  # fmt: skip
        yield f"cards {cards!r}", {**discard, "data": {**discard["data"], "cards": cards}}
    yield "a number as chosen", {**discard, "data": {**discard["data"], "chosen": 0}}
    yield "missing card", with_data("card.chosen", card=...)
    yield "a long card", with_data("card.chosen", card="x" * 9)


def _optional_field_cases() -> Iterator[Case]:
    yield "unknown value of by", with_data("turn.acted", by="house")
    yield "sole as a string", with_data("player.connected", sole="true")
    yield "sole as 0", with_data("player.connected", sole=0)
    yield "players as a string", with_data("hand.ended", players="p9")
    yield "players with null", with_data("hand.ended", players=["p9", None])


def _payload_cases() -> Iterator[Case]:
    """Yield each event type with a payload that is not an object or lacks a required field."""
    for name in EVENT_TYPES:
        non_objects: tuple[Any, ...] = ([], "x", 1, True)
        for data in non_objects:
            yield f"{name} with the data {data!r}", {**with_data(name), "data": data}
        first = examples.input_examples(name)[0]
        required = (
            message_validator(name).schema["properties"]["data"]["anyOf"][0].get("required", ())
        )
        for field in required:
            remaining = {key: value for key, value in first["data"].items() if key != field}
            yield f"{name} without {field}", {**first, "data": remaining}


INVALID_EVENTS: tuple[Case, ...] = (
    *_envelope_cases(),
    *_turn_cases(),
    *_amount_cases(),
    *_betting_cases(),
    *_card_cases(),
    *_optional_field_cases(),
    *_payload_cases(),
)
