"""Series of turns for both clients, and whether an engine must warn that `contributed` fell."""

from decimal import Decimal
from typing import Any

from actors.demo import game
from actors.demo.events import game_fields
from actors.demo.hand_history import load_bundled_hands

Fields = dict[str, Any]


def turn(turn_id: str, contributed: int | str, **changes: object) -> Fields:
    """Return the fields of a betting turn, with its other amounts in the unit of `contributed`."""
    unit = type(contributed)
    fields = {
        "table_id": "table-7", "seat": 1, "hand_id": "hand-9", "turn_id": turn_id,
        "player_id": "p1", "turn_seconds": 600, "format": "cash",
        "to_call": unit(100), "contributed": contributed, "pots": [unit(10**15)],
        "big_blind": unit(100),
    }  # fmt: skip
    return fields | changes


def _discard(turn_id: str) -> Fields:
    betting = turn(turn_id, 0)
    for name in ("to_call", "contributed", "pots", "big_blind"):
        del betting[name]
    return betting | {"kind": "discard", "cards": ["As", "Kd"]}


def _busy_tables() -> list[Fields]:
    """Return a turn before the flop at each of 2,000 tables, and then one on the flop at each."""
    preflop = [turn("u1", 300, table_id=f"t{number}") for number in range(2000)]
    flop = [turn("u2", 0, table_id=f"t{number}") for number in range(2000)]
    return preflop + flop


def _bundled_hands(*, is_street_only: bool) -> list[Fields]:
    """Return the turns of the bundled hands, played one after another at one table."""
    turns: list[Fields] = []
    for record in load_bundled_hands():
        hand = game.Game(record)
        earlier_streets: dict[tuple[int, str], Decimal] = {}
        while next_turns := hand.next_turns():
            for each in next_turns:
                fields = game_fields(each) | {
                    "table_id": "t1", "seat": record.seats[each.player], "hand_id": record.name,
                    "turn_id": f"u{len(turns)}", "player_id": f"p{each.player}",
                    "turn_seconds": 600, "format": "cash",
                }  # fmt: skip
                is_betting = isinstance(each, game.BettingTurn)
                if is_street_only and is_betting and each.street != "preflop":
                    total = Decimal(fields["contributed"])
                    earlier = earlier_streets.setdefault((each.player, each.street), total)
                    fields["contributed"] = f"{total - earlier:f}"
                turns.append(fields)
                hand.play_recorded_action(each)
    return turns


def cases() -> dict[str, tuple[list[Fields], int]]:
    """Return each case's turns and the number of warnings, by name."""
    first = turn("u1", 300)
    return {
        "falls to 0": ([first, turn("u2", 0)], 1),
        "falls twice": ([first, turn("u2", 200), turn("u3", 300), turn("u4", 0)], 1),
        "falls after a rise": ([turn("u1", 50), turn("u2", 300), turn("u3", 100)], 1),
        "falls after a discard": ([first, _discard("u2"), turn("u3", 0)], 1),
        "decimal falls": ([turn("u1", "10"), turn("u2", "9.50")], 1),
        "decimal falls to integer 0": ([turn("u1", "0.50"), turn("u2", 0)], 1),
        "falls by less than a float shows": ([turn("u1", f"1.{1:036}"), turn("u2", "1")], 1),
        "2,000 busy tables": (_busy_tables(), 1),
        "bundled hands with street amounts": (_bundled_hands(is_street_only=True), 1),
        "bundled hands": (_bundled_hands(is_street_only=False), 0),
        "stays the same": ([first, turn("u2", 300)], 0),
        "decimal rises": ([turn("u1", "9.50"), turn("u2", "10")], 0),
        "other notation": ([turn("u1", "10.0"), turn("u2", "10"), turn("u3", "1E+1")], 0),
        "other unit": ([first, turn("u2", "3.00")], 0),
        "new hand": ([first, turn("u2", 0, hand_id="h2")], 0),
        "new player in the seat": ([first, turn("u2", 0, player_id="p2")], 0),
        "same player in another seat": ([first, turn("u2", 0, seat=2)], 0),
        "same player at another table": ([first, turn("u2", 0, table_id="t2")], 0),
        "discard": ([first, _discard("u2")], 0),
        "earlier turn repeated": ([turn("u1", 50), turn("u2", 300), turn("u1", 50)], 0),
    }
