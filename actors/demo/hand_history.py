"""Loading of Poker Hand History (PHH) files. `hands/README.md` describes the custom fields."""

import tomllib
import warnings
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from decimal import Decimal
from pathlib import Path

from pokerkit import HandHistory

from statecharts.policies.fields import normalize_variant

MAX_SEATS = 10
CRAZY_PINEAPPLE = normalize_variant("Crazy Pineapple")

VARIANTS = {
    "NT": "no_limit_holdem",
    "NS": "no_limit_short_deck",
    "FT": "fixed_limit_holdem",
    "PO": "pot_limit_omaha",
    "FO/8": "fixed_limit_omaha_hi_lo",
    "N2L1D": "no_limit_single_draw",
    "F2L3D": "fixed_limit_triple_draw",
    "FB": "fixed_limit_badugi",
}
"""Variant names by PHH code. Stud and razz are omitted because they have no blinds."""

INVALID_HAND = (ValueError, TypeError, LookupError, ArithmeticError, AttributeError)
"""What reading or playing an invalid hand raises. PokerKit has no error class of its own."""


Bets = Mapping[tuple[int, int], Sequence[tuple[str, Decimal]]]
"""Betting actions and their amounts by (player, street), both numbered from 0.

The actions are PHH's `f` (fold), `cc` (check or call) and `cbr` (complete, bet or raise). They are
grouped by player because an automatic action can change the order of play.
"""


class HandHistoryError(Exception):
    """A hand history file is unreadable or invalid."""


@dataclass(frozen=True, slots=True)
class RecordedHand:
    """One hand as it was played."""

    name: str
    """The file's name and the hand's position in it, such as `real 12`."""
    variant: str
    history: HandHistory
    seats: tuple[int, ...]
    """The seat of each player, in the order of the record."""
    bets: Bets
    board: str
    """The recorded community cards."""
    cards: tuple[tuple[str, ...], ...] = ()
    """Crazy Pineapple: each player's cards, left to right."""
    discards: tuple[str, ...] = ()
    """Crazy Pineapple: the card that each player discarded."""


def load_bundled_hands() -> list[RecordedHand]:
    """Return the bundled hands that have blinds."""
    files = sorted(Path(__file__).with_name("hands").glob("*.phhs"))
    return [record for file in files for record in read_hands(file)]


def read_hands(path: Path) -> list[RecordedHand]:
    """Return the hands with blinds in a PHH file, which may contain one hand or several.

    Raises:
        HandHistoryError: If the file is unreadable or invalid.
    """
    try:
        hands = parse_hands(path.read_text("utf-8"), path.stem)
    except OSError as error:
        raise HandHistoryError(f"{path}: cannot be read: {error.strerror}") from None
    except UnicodeDecodeError as error:
        raise HandHistoryError(f"{path}: cannot be read: it is not UTF-8: {error.reason}") from None
    except INVALID_HAND as error:
        raise HandHistoryError(f"{path}: not a valid PHH file: {error}") from None
    return hands


def parse_hands(text: str, name: str) -> list[RecordedHand]:
    """Parse PHH text, skipping hands without blinds. `name` is the prefix of each hand's name."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # PokerKit warns about unknown fields.
        is_single_hand = "variant" in tomllib.loads(text)
        if is_single_hand:
            histories = [HandHistory.loads(text)]
        else:
            histories = list(HandHistory.loads_all(text))
    return [
        _convert(history, f"{name} {number}")
        for number, history in enumerate(histories, 1)
        if any(history.blinds_or_straddles or ()) and history.variant in VARIANTS
    ]


def _convert(history: HandHistory, name: str) -> RecordedHand:
    fields = history.user_defined_fields
    game = fields.get("_game")
    record = RecordedHand(
        name=name,
        variant=normalize_variant(game) if game else VARIANTS[history.variant],
        history=_separate_dead_blinds(history),
        seats=_assign_seats(history),
        bets=_parse_bets(history.actions),
        board="".join(action.split()[2] for action in history.actions if action[:4] == "d db"),
        cards=tuple(map(_split_cards, fields.get("_cards", ()))),
        discards=tuple(fields.get("_discards", ())),
    )
    if problem := _find_problem(record):
        raise ValueError(f"hand {name.rpartition(' ')[2]}: {problem}")
    return record


def _find_problem(record: RecordedHand) -> str | None:
    players = record.history.create_state().player_count
    if players > MAX_SEATS:
        return f"it has {players} players, and a table has {MAX_SEATS} seats"
    if nominal_big_blind(record.history) <= 0:
        return "blinds_or_straddles needs a positive blind"
    if any(not 0 <= player < players for player, _ in record.bets):
        return f"its actions must be those of the players p1 to p{players}"
    is_complete = len(record.cards) == len(record.discards) == players and all(record.cards)
    if record.variant == CRAZY_PINEAPPLE and not is_complete:
        return "Crazy Pineapple needs _cards and _discards for every player"
    return None


def _separate_dead_blinds(history: HandHistory) -> HandHistory:
    """Treat the part of a returning player's post that exceeds the big blind as an ante.

    PHH records such a post as a negative blind, and treats all of it as a live bet. But the excess
    is a dead blind, which nobody has to match.
    """
    posts = list(history.blinds_or_straddles or ())
    antes = list(history.antes)
    blind = nominal_big_blind(history)
    dead = [max(0, -post - blind) for post in posts]
    if not any(dead):
        return history
    return replace(
        history,
        antes=[ante + extra for ante, extra in zip(antes, dead, strict=True)],
        blinds_or_straddles=[post + extra for post, extra in zip(posts, dead, strict=True)],
        ante_trimming_status=False,  # Otherwise PokerKit refunds an unmatched ante.
    )


def nominal_big_blind(history: HandHistory) -> int:
    """Return the big blind, or the button blind in games that have no big blind."""
    posts: Sequence[int] = history.blinds_or_straddles or ()
    return posts[1] if posts[1] > 0 else max(posts)


def _assign_seats(history: HandHistory) -> tuple[int, ...]:
    count = len(history.starting_stacks)
    seats = tuple(history.seats or ())
    valid = set(seats) & set(range(1, MAX_SEATS + 1))
    if len(seats) == len(valid) == count:
        return seats
    return tuple(range(1, count + 1))


def _split_cards(text: str) -> tuple[str, ...]:
    return tuple(text[index : index + 2] for index in range(0, len(text), 2))


def _parse_bets(actions: Sequence[str]) -> Bets:
    bets: dict[tuple[int, int], list[tuple[str, Decimal]]] = defaultdict(list)
    street = 0
    is_drawing = False
    for action in actions:
        match action.partition("#")[0].split():
            case ["d", "db", _]:
                street += 1
            case [_, "sd", *_]:
                if not is_drawing:
                    street += 1
                is_drawing = True
            case [player, "f" | "cc" | "cbr" as verb, *amounts]:
                is_drawing = False
                amount = Decimal(amounts[0] if amounts else 0)
                index = int(player[1:]) - 1  # PHH calls the first player p1.
                bets[index, street].append((verb, amount))
            case _:
                pass  # Dealing hole cards and showing them do not affect the betting.
    return dict(bets)
