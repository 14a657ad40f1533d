"""Messages that are refused, each with what is wrong with it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from actors.contract import examples
from statecharts.messages.payloads import EVENT_TYPES
from tests.support.schemas import message_validator

Event = dict[str, Any]
Named = tuple[str, Event]


def with_data(name: str, **data: Any) -> Event:
    """Return the first example of a message, with other data; a field of Ellipsis is left out."""
    event = examples.input_examples(name)[0]
    changed = {**event.get("data", {}), **data}
    return {**event, "data": {key: one for key, one in changed.items() if one is not ...}}


def with_attributes(**attributes: Any) -> Event:
    """Return a turn's start with other attributes; one of Ellipsis is left out."""
    changed = {**with_data("turn.started"), **attributes}
    return {key: one for key, one in changed.items() if one is not ...}


def _envelopes() -> Iterator[Named]:
    """Wrong attributes."""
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
    for subject in ("t1", "t1/0", "t1/11", "t1/04", "/4", "t1/4/4", "t 1/4", "t1/4\n", "é/4",
                    "t" * 65 + "/4"):  # fmt: skip
        yield f"the subject {subject!r}", with_attributes(subject=subject)
    yield "a table's event about a seat", {**with_data("hand.ended"), "subject": "t1/4"}


def _turns() -> Iterator[Named]:
    """Wrong fields of a turn."""
    for name in ("hand_id", "turn_id", "player_id", "turn_seconds", "format", "to_call",
                 "contributed", "pots", "big_blind"):  # fmt: skip
        yield f"a turn without {name}", with_data("turn.started", **{name: ...})
        yield f"a turn with null as {name}", with_data("turn.started", **{name: None})
    for name in ("hand_id", "turn_id", "player_id", "variant", "street", "policy"):
        yield f"empty {name}", with_data("turn.started", **{name: ""})
        yield f"a number as {name}", with_data("turn.started", **{name: 7})
        yield f"long {name}", with_data("turn.started", **{name: "x" * 257})
    for seconds in (0, -1, 600.5, 1e9, "20", True, [20]):
        yield f"{seconds!r} seconds", with_data("turn.started", turn_seconds=seconds)
        yield f"{seconds!r} seconds longer", with_data("turn.extended", seconds=seconds)
    yield "another format", with_data("turn.started", format="sng")
    for kind in ("fold", None, 1, ["betting"]):
        yield f"kind {kind!r}", with_data("turn.started", kind=kind)
    for connected in (1, "true", "yes"):
        yield f"connected {connected!r}", with_data("turn.started", connected=connected)


def _money() -> Iterator[Named]:
    """Wrong amounts."""
    for amount in (0.5, -1, "-1", "1e3", "1,5", ".5", "5.", "", " 1", "+1", True, [1], 10**18,
                   "1" * 19, "1." + "2" * 18, "٣", "0" * 257):  # fmt: skip
        for name in ("to_call", "contributed", "big_blind", "stack", "contributed_voluntarily"):
            yield f"{amount!r} as {name}", with_data("turn.started", **{name: amount})
        yield f"{amount!r} in a pot", with_data("turn.started", pots=[450, amount])
    yield "two units", with_data("turn.started", to_call="1.00")
    yield "two units, of which one is in the pots", with_data("turn.started", pots=[450, "1.20"])
    yield "two units, 0 being written as a string", with_data("turn.started", to_call="0")
    yield "no big blind", with_data("turn.started", big_blind=0)
    yield (
        "no big blind, in decimals",
        with_data("turn.started", to_call="0", contributed="0", pots=["0"], big_blind="0.00"),
    )
    yield "no pots", with_data("turn.started", pots=[])


def _rest_of_turns() -> Iterator[Named]:
    """Wrong pots, banks and protection."""
    for pots in (450, {"main": 450}, [[450]], [None]):
        yield f"pots {pots!r}", with_data("turn.started", pots=pots)
    for bank in (-1, "30", 10**9 + 1, None, True):
        yield f"a time bank of {bank!r}", with_data("turn.started", time_bank_seconds=bank)
    for left in (-1, 1.5, "1", 1_000_001, True):
        yield f"protection {left!r}", with_data("turn.started", protection_left=left)


def _cards() -> Iterator[Named]:
    """Wrong cards."""
    discard = examples.input_examples("turn.started")[2]
    for cards in (["As"], [], ["As"] * 2, ["As", ""], ["As", "x" * 9], ["As", 7], "As7d", None,
                  [f"#{number}" for number in range(6)]):  # fmt: skip
        yield f"cards {cards!r}", {**discard, "data": {**discard["data"], "cards": cards}}
    yield "a chosen card of nothing", {**discard, "data": {**discard["data"], "chosen": ""}}
    yield "a card that nobody has named", with_data("card.chosen", card=...)
    yield "a long card", with_data("card.chosen", card="x" * 9)


def _words() -> Iterator[Named]:
    """Wrong words about turns and players."""
    yield "by nobody that there is", with_data("turn.acted", by="house")
    yield "by null", with_data("turn.acted", by=None)
    yield "sole as a word", with_data("player.connected", sole="true")
    yield "sole as null", with_data("player.connected", sole=None)
    yield "players as a text", with_data("hand.ended", players="p9")
    yield "players with null", with_data("hand.ended", players=["p9", None])


def _payloads() -> Iterator[Named]:
    """Of each message no data, and data without a field that it needs."""
    for name in EVENT_TYPES:
        none: tuple[Any, ...] = ([], "x", 1, True)
        for data in none:
            yield f"{name} with the data {data!r}", {**with_data(name), "data": data}
        first = examples.input_examples(name)[0]
        needed = message_validator(name).schema["properties"]["data"].get("required", ())
        for field in needed:
            left = {key: one for key, one in first["data"].items() if key != field}
            yield f"{name} without {field}", {**first, "data": left}


INVALID_EVENTS: tuple[Named, ...] = (
    *_envelopes(),
    *_turns(),
    *_money(),
    *_rest_of_turns(),
    *_cards(),
    *_words(),
    *_payloads(),
)
