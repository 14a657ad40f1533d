"""Loading of Poker Hand History (PHH) files. `hands/README.md` describes the custom fields."""

import re
import tomllib
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from decimal import Decimal
from pathlib import Path
from typing import Any, NamedTuple

from pokerkit import Card, HandHistory, State, parse_action, parse_value

from actors.files import MIB, FileError, read_text
from statecharts.policies.fields import normalize_variant

MAX_FILE_SIZE = 2 * MIB
MAX_DEPTH = 4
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

_AMOUNT = re.compile(r"\+?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][-+]?[0-9]+)?")
"""The amount of a bet. PokerKit would also accept `3,5`, and read it as 35."""

# Each closing quote is optional, so that the search does not start again at every later quote.
_STRING_OR_COMMENT = re.compile(
    r'"""(?:\\.|[^\\])*?(?:"{3,5}|\\?\Z)'
    r"|'''.*?(?:'{3,5}|\Z)"
    r'|"(?:\\.|[^"\\\n])*+"?'
    r"|'[^'\n]*+'?"
    r"|#[^\n]*+",
    re.DOTALL,
)
_DEEP_KEY = re.compile(rf"(?:\.[\w \t-]*+){{{MAX_DEPTH}}}")


class Bet(NamedTuple):
    """A betting action. Players and streets are numbered from 0."""

    player: int
    street: int
    verb: str
    """PHH's `f` (fold), `cc` (check or call) or `cbr` (complete, bet or raise)."""
    amount: Decimal


class SkippedHand(NamedTuple):
    """A hand that cannot be played as it was recorded."""

    name: str
    reason: str


class HandHistoryError(Exception):
    """A hand history file is unreadable or invalid."""


@dataclass(frozen=True, slots=True)
class RecordedHand:
    """One hand as it was played."""

    name: str
    """The file and the hand's heading in it, such as `real 12`."""
    variant: str
    history: HandHistory
    seats: tuple[int, ...]
    """The seat of each player, in the order of the record."""
    bets: tuple[Bet, ...]
    board: str
    """The recorded community cards."""
    cards: tuple[tuple[str, ...], ...] = ()
    """Crazy Pineapple: each player's cards, left to right."""
    discards: tuple[str, ...] = ()
    """Crazy Pineapple: the card that each player discarded."""


Check = Callable[[RecordedHand], object]
"""A further test of a hand, which raises one of `INVALID_HAND` to have the hand skipped."""


def load_bundled_hands() -> list[RecordedHand]:
    """Return the bundled hands that have blinds."""
    hands = []
    for file in sorted(Path(__file__).with_name("hands").glob("*.phhs")):
        playable, _ = parse_hands(file.read_text("utf-8"), file.stem)
        hands += playable
    return hands


def read_hands(
    path: Path, check: Check | None = None
) -> tuple[list[RecordedHand], list[SkippedHand]]:
    """Read a PHH file with one hand or several, and return the playable and the skipped hands.

    Raises:
        HandHistoryError: If the file is unreadable, exceeds a limit or is not TOML.
    """
    try:
        return parse_hands(read_text(path, MAX_FILE_SIZE), str(path), check)
    except FileError as error:
        raise HandHistoryError(f"{path}: {error}") from None
    except INVALID_HAND as error:
        raise HandHistoryError(f"{path}: not a valid PHH file: {error}") from None


def parse_hands(
    text: str, file: str, check: Check | None = None
) -> tuple[list[RecordedHand], list[SkippedHand]]:
    """Parse PHH text as `read_hands` does. `file` is the prefix of each hand's name."""
    structure = _STRING_OR_COMMENT.sub("", text)
    _check_depth(structure)
    if "\xa0" in structure:
        raise ValueError("a no-break space (U+00A0) is not a space; replace it with one")
    tables = tomllib.loads(text, parse_float=parse_value)
    if not all(isinstance(fields, dict) for fields in tables.values()):
        tables = {"1": tables}  # A file with a single hand has no heading.
    hands = []
    skipped = []
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # PokerKit warns about unknown fields and needless folds.
        for heading, fields in tables.items():
            name = f"{file} {heading}"
            try:
                hand = _convert(fields, name)
                if check:
                    check(hand)
            except INVALID_HAND as error:
                skipped.append(SkippedHand(name, describe_invalid(error)))
            else:
                hands.append(hand)
    return hands, skipped


def describe_invalid(error: Exception) -> str:
    """Return the reason for one of `INVALID_HAND`, in the terms of a hand history."""
    if isinstance(error, ArithmeticError):
        return "an amount is not a usable number"
    if isinstance(error, ValueError):
        return str(error)
    return f"a field is missing or has the wrong type ({error})"


def _check_depth(structure: str) -> None:
    """Raise `FileError` for deep nesting, on which `tomllib` runs out of stack or of memory."""
    too_deep = FileError(f"nested too deeply (more than {MAX_DEPTH} levels)")
    if _DEEP_KEY.search(structure):
        raise too_deep
    depth = 0
    for bracket in re.findall(r"[][{}]", structure):
        depth += 1 if bracket in "[{" else -1
        if depth > MAX_DEPTH:
            raise too_deep


def _convert(fields: Mapping[str, Any], name: str) -> RecordedHand:
    _check_fields(fields)
    _check_players(fields)
    players = len(fields["starting_stacks"])
    posts = {name: fields[name][:players] for name in ("antes", "blinds_or_straddles")}
    history = HandHistory.loads("", **{**fields, **posts})
    if nominal_big_blind(history) <= 0:
        raise ValueError("blinds_or_straddles needs a positive blind")
    history = _separate_dead_blinds(history)
    bets, board = _read_actions(history)
    if not bets:
        raise ValueError("it has no betting action")
    game = fields.get("_game")
    record = RecordedHand(
        name=name,
        variant=normalize_variant(game) if game else VARIANTS[history.variant],
        history=history,
        seats=_assign_seats(history),
        bets=bets,
        board=board,
        cards=tuple(map(_split_cards, fields.get("_cards", ()))),
        discards=tuple(fields.get("_discards", ())),
    )
    is_complete = len(record.cards) == len(record.discards) == players and all(record.cards)
    if record.variant == CRAZY_PINEAPPLE and not is_complete:
        raise ValueError("Crazy Pineapple needs _cards and _discards for every player")
    return record


def _check_fields(fields: Mapping[str, Any]) -> None:
    """Raise `ValueError` for the first field that is missing or has an unusable value."""
    if "variant" not in fields:
        raise ValueError("the field variant is missing")
    variant = fields["variant"]
    if not isinstance(variant, str) or variant not in VARIANTS:
        raise ValueError(f"its variant is {variant}, and the demo plays {', '.join(VARIANTS)}")
    for name in HandHistory.required_field_names[variant]:
        if name not in fields:
            raise ValueError(f"the field {name} is missing")
    for name, (is_valid, expected) in _FIELD_TYPES.items():
        if name in fields and not is_valid(fields[name]):
            raise ValueError(f"{name} must {expected}")


def _check_players(fields: Mapping[str, Any]) -> None:
    """Raise `ValueError` unless the stacks, antes and blinds fit the number of players."""
    players = len(fields["starting_stacks"])
    if not 1 < players <= MAX_SEATS:
        raise ValueError(f"it needs 2 to {MAX_SEATS} players, and has {players}")
    if len(fields["blinds_or_straddles"]) <= 1:
        raise ValueError("blinds_or_straddles needs an entry for each player")
    for name in ("antes", "blinds_or_straddles"):
        # PokerKit drops the extra entries, which a decimal comma as in [0,5, 1] produces.
        # Zeros for a table's empty seats are harmless.
        if any(fields[name][players:]):
            raise ValueError(f"{name} has {len(fields[name])} entries for {players} players")


def _is_number(value: object) -> bool:
    return type(value) is int or (isinstance(value, Decimal) and not value.is_nan())


def _is_text(value: object) -> bool:
    return isinstance(value, str)


def _is_list_of(is_valid: Callable[[object], bool]) -> Callable[[object], bool]:
    return lambda value: isinstance(value, list) and all(map(is_valid, value))


_NUMBER = (_is_number, "be one number, without quotes")
_NUMBERS = (_is_list_of(_is_number), "be a list of numbers, without quotes")
_TEXTS = (_is_list_of(_is_text), "be a list of texts, each in quotes")
_FIELD_TYPES: Mapping[str, tuple[Callable[[object], bool], str]] = {
    "antes": _NUMBERS,
    "blinds_or_straddles": _NUMBERS,
    "starting_stacks": _NUMBERS,
    "min_bet": _NUMBER,
    "small_bet": _NUMBER,
    "big_bet": _NUMBER,
    "actions": _TEXTS,
    "seats": _NUMBERS,
    "ante_trimming_status": (lambda value: isinstance(value, bool), "be true or false"),
    "_game": (_is_text, "be a text in quotes"),
    "_cards": _TEXTS,
    "_discards": _TEXTS,
}
"""The test for each field that the demo uses, and what the test requires."""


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
        return tuple(int(seat) for seat in seats)
    return tuple(range(1, count + 1))


def _split_cards(text: str) -> tuple[str, ...]:
    return tuple(text[index : index + 2] for index in range(0, len(text), 2))


def _read_actions(history: HandHistory) -> tuple[tuple[Bet, ...], str]:
    """Apply the actions with PokerKit, and return the bets and the board.

    PokerKit's own iteration is not used, because it invents folds to repair a record. A record may
    leave out a check, which costs its player nothing.
    """
    state = history.create_state()
    bets: list[Bet] = []
    board = ""
    for action in history.actions:
        try:
            words = _split_action(action)
            if words[:2] == ["d", "db"]:
                board += "".join(repr(card) for card in Card.parse(words[2]))
            bets += _apply_omitted_checks(state, words)
            if bet := _apply_action(state, words):
                bets.append(bet)
        except INVALID_HAND as error:
            raise ValueError(f"the action {action!r}: {describe_invalid(error)}") from None
    return tuple(bets), board


def _split_action(action: str) -> list[str]:
    """Return an action's words without its comment, joining cards that are written apart."""
    match action.partition("#")[0].split():
        case ["d", "db", *cards]:
            return ["d", "db", "".join(cards)]
        case ["d", "dh", player, *cards]:
            return ["d", "dh", player, "".join(cards)]
        case [player, "sd", *cards] if cards:
            return [player, "sd", "".join(cards)]
        case [_, "cbr", *amount] if not _AMOUNT.fullmatch(" ".join(amount)):
            raise ValueError("write its amount as one number without commas, such as 3.5 or 1000")
        case words:
            return words


def _apply_omitted_checks(state: State, words: list[str]) -> Iterator[Bet]:
    """Check for the players who must have checked, if an action is to come next."""
    is_deal = words[:2] == ["d", "db"]
    is_play = words[1:2] in (["f"], ["cc"], ["cbr"], ["sd"])
    if not is_deal and not is_play:
        return
    _deal_unseen_cards(state)
    while (player := state.actor_index) is not None:
        is_own_bet = words[0] == f"p{player + 1}" and words[1] != "sd"
        if is_own_bet or has_no_opponent_to_act(state, player):
            return
        if state.checking_or_calling_amount:
            raise ValueError(f"p{player + 1} faces a bet, and must act first")
        street = state.street_index or 0
        state.check_or_call()
        yield Bet(player, street, "cc", Decimal(0))


def _deal_unseen_cards(state: State) -> None:
    """Deal the cards that nobody saw, which a record may leave out."""
    if state.can_burn_card():
        state.burn_card("??")
    while state.can_deal_hole():
        state.deal_hole("??")


def _apply_action(state: State, words: list[str]) -> Bet | None:
    """Apply an action, and return it if it is a bet."""
    if not words or words[1:2] == ["sm"]:  # Showing cards does not affect the betting.
        return None
    if words[:2] != ["d", "dh"]:
        _deal_unseen_cards(state)
    elif state.can_burn_card():
        state.burn_card("??")
    player = state.actor_index
    if player is not None and has_no_opponent_to_act(state, player):
        state.check_or_call()
        if words == [f"p{player + 1}", "cc"]:
            return None
    is_betting_over = not state.status or state.all_in_status or state.showdown_index is not None
    if is_betting_over and words[0] == "d":
        return None
    street = state.street_index or 0
    parse_action(state, " ".join(words))
    if player is None or words[1] not in ("f", "cc", "cbr"):
        return None
    amount = parse_value(words[2]) if words[1] == "cbr" else 0
    return Bet(player, street, words[1], Decimal(amount))


def has_no_opponent_to_act(state: State, player: int) -> bool:
    """Return whether every opponent has folded or is all-in for at most this player's bet."""
    return all(
        not state.statuses[other]
        or (not state.stacks[other] and state.bets[other] <= state.bets[player])
        for other in state.player_indices
        if other != player
    )
