"""A user's hand is played as recorded, or skipped by name."""

from pathlib import Path

import pytest

from actors.demo.game import Game, count_turns
from actors.demo.hand_history import MAX_FILE_SIZE, HandHistoryError, parse_hands, read_hands
from tests.support.cli import invoke

ACTIONS = ["p2 cbr 6", "p1 cc", "d db Qs7d2c", "p1 cbr 8", "p2 f"]


def hand(actions: list[str] = ACTIONS, **changes: object) -> str:
    fields = {
        "variant": "NT",
        "antes": [0, 0],
        "blinds_or_straddles": [1, 2],
        "min_bet": 2,
        "starting_stacks": [90, 90],
        "actions": actions,
    }
    return "".join(f"{key} = {value!r}\n" for key, value in (fields | changes).items())


@pytest.mark.parametrize("flop", ["d db Qs 7d 2c", "d  db Qs7d2c # rainbow", " d db Qs7d2c#dry"])
def test_spelling_of_an_action_does_not_change_the_hand(flop: str) -> None:
    [record], _ = parse_hands(hand([*ACTIONS[:2], flop, *ACTIONS[3:]]), "mine")
    assert record.board == "Qs7d2c"
    assert [bet.street for bet in record.bets] == [0, 0, 1, 1]
    assert count_turns(record) == 4


def test_fold_without_a_bet_is_played_as_recorded() -> None:
    [record], _ = parse_hands(hand([*ACTIONS[:3], "p1 f"]), "mine")
    game = Game(record)
    played = []
    while turns := game.next_turns():
        played.append(game.play_recorded_action(turns[0]))
    assert played == ["raise", "call", "fold"]


def test_byte_order_mark_and_crlf(tmp_path: Path) -> None:
    file = tmp_path / "mine.phh"
    file.write_text(hand(), "utf-8-sig", newline="\r\n")
    [record], skipped = read_hands(file)
    assert (count_turns(record), skipped) == (4, [])


@pytest.mark.parametrize(
    ("bad", "reason"),
    [
        (hand(["p2 raise 6", "p1 f"]), "'p2 raise 6'"),
        (hand(["p2 cbr 3", "p1 f"]), "'p2 cbr 3'"),
        (hand(["p1 cc", "p2 cc"]), "'p1 cc'"),
        (hand(["p2 cc", "p1 cc", "p1 cc"]), "'p1 cc'"),
        (hand([], starting_stacks=[5], antes=[0], blinds_or_straddles=[2]), "2 to 10 players"),
        (hand(variant="F7S"), "F7S"),
        (hand(min_bet="2"), "min_bet must be one number"),
        (hand(starting_stacks=[1e60, 1e60]), "would refuse a turn"),
    ],
)
def test_bad_hand_is_named_and_the_others_are_played(bad: str, reason: str, tmp_path: Path) -> None:
    file = tmp_path / "night.phhs"
    file.write_text(f"[4]\n{hand()}[7]\n{bad}")
    result = invoke("demo", "--hands", str(file), "--speed", "3000")
    assert result.exit_code == 0
    assert "Hands: 1," in result.stdout
    named, count = result.stderr.splitlines()
    assert f"{file} 7:" in named
    assert reason in named
    assert "1 of 2" in count


def test_files_with_one_name_are_different_hands(tmp_path: Path) -> None:
    options = []
    for day in ("monday", "tuesday"):
        file = tmp_path / day / "1.phh"
        file.parent.mkdir()
        file.write_text(hand())
        options += ["--hands", str(file)]
    assert "Hands: 2," in invoke("demo", *options, "--speed", "3000").stdout


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        pytest.param("a = " + "[" * 5000, "nested too deeply", id="arrays"),
        pytest.param("a = " + "{a = " * 5000, "nested too deeply", id="tables"),
        pytest.param("a = " + '["]", ' * 5000, "nested too deeply", id="quoted brackets"),
        pytest.param("a." * 20_000 + "a = 1", "nested too deeply", id="dotted key"),
        pytest.param("'a' . " * 20_000 + "a = 1", "nested too deeply", id="quoted key"),
        pytest.param("#" * (MAX_FILE_SIZE + 1), "size limit of 2 MiB", id="size"),
        pytest.param("variant =\xa0'NT'", "no-break space", id="no-break space"),
    ],
)
def test_unusable_file_is_refused_with_the_cause(text: str, cause: str, tmp_path: Path) -> None:
    file = tmp_path / "mine.phh"
    file.write_text(text)
    with pytest.raises(HandHistoryError, match=cause):
        read_hands(file)


def test_text_does_not_count_as_nesting() -> None:
    noise = "[{." * 20 + "." * 20
    hands, _ = parse_hands(f'{hand(event=noise)}# {noise}\nvenue = """\n{noise}"""', "mine")
    assert len(hands) == 1


@pytest.mark.parametrize(
    ("bad", "reason"),
    [
        (hand(["p2 cbr 4,5", "p1 f"]), "without commas"),
        (hand(["p2 cbr 1 0", "p1 f"]), "one number"),
        (hand(blinds_or_straddles=[0, 5, 1]), "blinds_or_straddles has 3 entries for 2 players"),
        (hand(antes=[0, 5, 0, 5]), "antes has 4 entries"),
        (hand(antes=0), "antes must be a list"),
        (hand().replace("min_bet", "minbet"), "the field min_bet is missing"),
        (hand(variant="FT"), "the field small_bet is missing"),
        (hand(min_bet=[2]), "min_bet must be one number"),
        (hand(starting_stacks=90), "starting_stacks must be a list"),
        (hand([1, 2]), "actions must be a list of texts"),
        (hand(ante_trimming_status="false"), "ante_trimming_status must be true or false"),
        (hand(["p2 cbr 6", "d db Qs7d2c"]), "p1 faces a bet"),
    ],
)
def test_reason_names_the_cause(bad: str, reason: str) -> None:
    hands, [skipped] = parse_hands(bad, "mine")
    assert not hands
    assert reason in skipped.reason


@pytest.mark.parametrize("omitted", [1, 3, 4])
def test_omitted_check_is_played(omitted: int) -> None:
    actions = ["p2 cc", "p1 cc", "d db Qs7d2c", "p1 cc", "p2 cc", "d db 3h", "p1 cbr 8", "p2 f"]
    [complete], _ = parse_hands(hand(actions), "mine")
    del actions[omitted]
    [loose], _ = parse_hands(hand(actions), "mine")
    assert loose.bets == complete.bets


def test_seats_with_a_decimal_point_are_whole_numbers() -> None:
    [record], _ = parse_hands(hand(seats=[2.0, 5.0]), "mine")
    assert [str(seat) for seat in record.seats] == ["2", "5"]


@pytest.mark.parametrize("blinds", [[1, 2], [1, -3]])
def test_zeros_for_empty_seats_are_ignored(blinds: list[int]) -> None:
    plain = parse_hands(hand(blinds_or_straddles=blinds), "mine")
    padded = hand(antes=[0] * 6, blinds_or_straddles=[*blinds, 0, 0])
    assert plain[0]
    assert parse_hands(padded, "mine") == plain
