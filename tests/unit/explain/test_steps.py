"""Which turns repeat an earlier one, and when the action that did not stand is a certain loss."""

from dataclasses import replace

import pytest

from tests.support.timelines import DISCARD, TimedEvent
from tests.support.turn_events import CALLED, FIRST, HAND_ENDED, act, cancel, start
from tests.support.turn_pages import look_up

CHECK = {"to_call": 0, "street": "postflop"}
ADMISSION = "A fault on our side cost you your action."


def play(tmp_path, *events):
    return look_up(tmp_path, *(replace(event, source="/engines/only") for event in events))


def repeat(tmp_path, action, steps, opened_again, **fields):
    """Let the player act, and time out in a turn with the same amounts. Return the pages."""
    first, second = steps
    return play(
        tmp_path,
        start(0, opened_us=1, step=first, **fields),
        act(5, FIRST, action),
        start(20, "again", opened_us=opened_again, step=second, **fields),
        act(43.1, "again", None, "decision"),
    )


@pytest.mark.parametrize("opened_again", [1, 2], ids=["same opening", "new opening"])
@pytest.mark.parametrize("step", ["h.3", "h.4"])
@pytest.mark.parametrize(("action", "fields"), [("call", {}), ("check", CHECK)])
def test_turn_is_a_repeat_exactly_if_its_step_is_the_same(
    tmp_path, action, fields, step, opened_again
):
    pages = repeat(tmp_path, action, ("h.3", step), opened_again, **fields)
    is_repeat = step == "h.3"
    assert (FIRST in pages, "replay_of" in pages["again"]["record"]) == (is_repeat, is_repeat)
    assert "follows" not in pages["again"]["record"]
    assert (ADMISSION in pages["again"]["reply"]) == (is_repeat and action == "call")


def test_step_outweighs_the_amounts(tmp_path):
    again = start(20, "again", step="h.3", pots=[900])
    pages = play(tmp_path, start(0, step="h.3"), act(5, FIRST, "call"), again)
    assert pages[FIRST]["ending"]["how"] == "played_again"


def test_step_of_another_hand_is_no_repeat(tmp_path):
    again = start(20, "again", step="3", hand_id="h78")
    assert FIRST not in play(tmp_path, start(0, step="3"), act(5, FIRST, "call"), again)


@pytest.mark.parametrize("steps", [(None, None), (None, "h.3"), ("h.3", None)], ids=str)
@pytest.mark.parametrize("opened_again", [1, 2], ids=["same opening", "new opening"])
def test_guess_is_certain_only_after_a_restart(tmp_path, steps, opened_again):
    pages = repeat(tmp_path, "call", steps, opened_again)
    assert pages[FIRST]["ending"]["how"] == "played_again"
    assert [ADMISSION in page["reply"] for page in pages.values()] == [opened_again == 2] * 2


def test_undo_of_a_recorded_fold_is_not_certain(tmp_path):
    fields = {"opened_us": 1, "time_bank_seconds": 9, **CHECK}
    events = [start(0, **fields), act(22, FIRST, "fold"), start(30, "again", **fields)]
    pages = play(tmp_path, *events, act(70, "again", "check", "decision"))
    assert [ADMISSION in page["reply"] for page in pages.values()] == [False, False]


@pytest.mark.parametrize(
    ("action", "fields", "is_certain"),
    [
        ("fold", {}, False),
        ("PlayerAction.FOLD", {}, False),
        ("check", CHECK, False),
        ("X", CHECK, False),  # The engine's own code may mean a check.
        (None, {}, False),
        ("call", CHECK, False),
        ("check_or_call", CHECK, False),
        ("check_or_call", {}, True),
        ("re-raise 300", {}, True),
        ("bet", CHECK, True),
        ("all-in", {}, True),
    ],
)
def test_lost_action_is_certain_only_if_the_automatic_one_differs(
    tmp_path, action, fields, is_certain
):
    pages = repeat(tmp_path, action, ("h.3", "h.3"), 2, **fields)
    assert [ADMISSION in page["reply"] for page in pages.values()] == [is_certain] * 2


@pytest.mark.parametrize("name", ["timeout_fold", "F"])
@pytest.mark.parametrize("action", ["fold", "call"])
def test_automatic_action_can_have_the_engines_name(tmp_path, action, name):
    events = [start(0, step="h.3"), act(5, FIRST, action), start(20, "again", step="h.3")]
    pages = play(tmp_path, *events, act(43.1, "again", name, "decision"))
    assert [ADMISSION in page["reply"] for page in pages.values()] == [action == "call"] * 2


def test_second_discard_with_the_same_step_is_no_repeat(tmp_path):
    first = TimedEvent("turn.started", 0, {**DISCARD, "step": "discard.4"})
    second = {**first.data, "turn_id": "again", "cards": DISCARD["cards"][1:], "chosen": None}
    events = [first, act(5, FIRST, "discard"), TimedEvent("turn.started", 20, second)]
    assert play(tmp_path, *events).keys() == {"again"}


def test_lost_discard_may_have_been_of_the_same_card(tmp_path):
    def discard(at, turn_id):
        return TimedEvent("turn.started", at, {**DISCARD, "turn_id": turn_id, "step": "h.3"})

    pages = play(tmp_path, discard(0, FIRST), act(5, FIRST, "discard"), discard(20, "again"))
    assert [ADMISSION in page["reply"] for page in pages.values()] == [False, False]


@pytest.mark.parametrize("second", [cancel(25, "again"), act(43.1, "again", "fold", "decision")])
def test_call_stays_lost_through_a_second_failure(tmp_path, second):
    events = [start(0, step="h.3"), act(5, FIRST, "call"), start(20, "again", step="h.3"), second]
    pages = play(tmp_path, *events, start(50, "third", step="h.3"))
    assert ADMISSION in pages["third"]["reply"]


@pytest.mark.parametrize("opened_us", [1, 2], ids=["same opening", "new opening"])
def test_second_failure_keeps_the_verdict_without_steps(tmp_path, opened_us):
    events = [start(0, opened_us=1), act(5, FIRST, "call"), start(20, "again", opened_us=opened_us)]
    events += [act(43.1, "again", "fold", "decision"), start(50, "third", opened_us=opened_us)]
    pages = play(tmp_path, *events, act(73.1, "third", "fold", "decision"))
    assert "Your action (call)" in pages["third"]["reply"]
    assert [ADMISSION in page["reply"] for page in pages.values()] == [opened_us == 2] * 3


def test_reply_claims_no_restart_that_the_record_lacks(tmp_path):
    again = start(20, "again", step="h.3", opened_us=2)
    pages = play(tmp_path, start(0, step="h.3", opened_us=1), cancel(5), again)
    assert pages[FIRST]["ending"]["how"] == "played_again"
    assert "restarted" not in pages[FIRST]["reply"]


def test_turn_that_the_engine_withdraws_and_starts_again_is_no_failure(tmp_path):
    events = [start(0, step="h.3"), cancel(5), start(20, "again", step="h.3")]
    pages = play(tmp_path, *events, act(43.1, "again", "fold", "decision"))
    assert "failure" not in " ".join(pages["again"]["explanation"])


def test_repeated_click_is_applied_once(tmp_path):
    events = [start(0, step="h.3"), act(5, FIRST, "raise"), start(20, "again", step="h.3")]
    pages = play(tmp_path, *events, act(20.1, "again", "raise"))
    assert [page["reply"].count("applied") for page in pages.values()] == [1, 1]
    assert "did not count" not in pages["again"]["reply"]


@pytest.mark.parametrize("end", [[], [HAND_ENDED]], ids=["open hand", "ended hand"])
def test_automatic_fold_that_is_undone_does_not_stand(tmp_path, end):
    events = [start(0, step="h.3", opened_us=1), act(23.1, FIRST, "fold", "decision"), *end]
    pages = play(tmp_path, *events, start(40, "again", step="h.4", opened_us=1), CALLED)
    assert pages[FIRST]["ending"]["how"] == "played_again"
    assert [ADMISSION in page["reply"] for page in pages.values()] == [False, False]


def test_new_hand_that_reuses_an_id_and_a_step_is_no_repeat(tmp_path):
    events = [start(0, step="h.0", opened_us=1), act(5, FIRST, "call"), HAND_ENDED]
    refused = start(30, "again", step="h.0", opened_us=1, pots=[900])
    pages = play(tmp_path, *events, refused, act(50.1, "again", "fold", "fallback"))
    assert pages.keys() == {"again"}
    assert ADMISSION not in pages["again"]["reply"]


def test_new_hand_that_reuses_an_id_with_another_step_is_no_repeat(tmp_path):
    events = [start(0, step="g1.0"), act(5, FIRST, "call"), HAND_ENDED]
    refused = start(30, "again", step="g2.0")
    pages = look_up(tmp_path, *events, refused, act(50.1, "again", "fold", "fallback"))
    assert "replay_of" not in pages["again"]["record"]


def test_undone_fold_of_a_repeat_does_not_stand(tmp_path):
    events = [start(0, step="h.3"), act(5, FIRST, "call"), start(20, "again", step="h.3")]
    events += [act(43.1, "again", "fold", "decision"), start(50, "third", step="h.4")]
    pages = play(tmp_path, *events, act(55, "third", "call"))
    assert pages["again"]["ending"]["how"] == "played_again"
    assert not any(ADMISSION in page["reply"] for page in pages.values())
