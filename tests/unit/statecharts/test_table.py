"""What a table remembers about pauses, ended hands and repeated events. Times are in seconds."""

import pytest

from actors.policy.scenarios import encode_event
from statecharts.base.digests import digest64
from statecharts.messages.events import Event, decode
from statecharts.model.accounts import Account
from statecharts.model.table import (
    EVERYONE,
    MAX_HANDS,
    PauseEvent,
    PlayerEvent,
    Table,
    add_if_newer,
    apply_table_event,
)
from tests.support.scripts import instant

HALF = MAX_HANDS // 2


def make_event(dated: float, name: str, **data: object) -> Event:
    return decode(encode_event("e", instant(dated), name, data))


def apply(
    table: Table, dated: float, name: str, arrives: float | None = None, **data: object
) -> Table:
    arrival = instant(dated if arrives is None else arrives)
    return apply_table_event(table, make_event(dated, name, **data), arrival)


# -- The latest event of each player and source


@pytest.mark.parametrize("date", [9, 10])
def test_event_that_is_not_newer_changes_nothing(date: int) -> None:
    known = (PlayerEvent(1, "/a", 10),)
    assert add_if_newer(known, PlayerEvent(1, "/a", date)) is known


def test_newer_event_replaces_only_the_entry_of_its_player_and_source() -> None:
    others = (PlayerEvent(2, "/a", 50), PlayerEvent(1, "/b", 50))
    newer = PlayerEvent(1, "/a", 11)
    assert add_if_newer((*others, PlayerEvent(1, "/a", 10)), newer) == (*others, newer)


def test_protection_resets_of_different_players_do_not_outdate_each_other() -> None:
    table = Table(accounts=(Account(digest64("p1"), protection_uses=(instant(0),)),))
    table = apply(table, 10, "protection.reset", player_id="p2")
    assert table.accounts
    assert not apply(table, 5, "protection.reset", 11, player_id="p1").accounts


def test_protection_reset_without_a_player_is_for_everyone() -> None:
    used = tuple(Account(player, protection_uses=(instant(0),)) for player in (1, 2))
    table = apply(Table(accounts=used), 5, "protection.reset", player_id=None)
    assert table.accounts == ()
    assert table.protection_resets == (PlayerEvent(EVERYONE, "/scenario", instant(5)),)


@pytest.mark.parametrize("name", ["protection.reset", "table.closed", "table.resumed"])
def test_repeated_event_returns_the_same_table(name: str) -> None:
    table = apply(Table(), 5, name)
    assert apply(table, 5, name, 10) is table


def test_closing_resets_every_account() -> None:
    assert apply(Table(accounts=(Account(player=1, spent=5),)), 5, "table.closed").accounts == ()


# -- Events that are dated in the future


def test_future_event_is_recognized_by_its_timestamp_and_content() -> None:
    table = Table().remember(make_event(60, "table.paused"), instant(0))
    table = table.remember(make_event(70, "table.closed"), instant(0))
    assert table.has_seen(make_event(60, "table.paused"))
    assert not table.has_seen(make_event(61, "table.paused"))
    assert not table.has_seen(make_event(60, "table.resumed"))


@pytest.mark.parametrize(
    ("dated", "name"), [(0, "table.paused"), (60, "turn.acted"), (60, "hand.ended")]
)
def test_event_that_its_date_or_id_identifies_is_not_stored(dated: float, name: str) -> None:
    assert Table().remember(make_event(dated, name), instant(0)) == Table()


def test_future_pause_outdates_a_repeat_of_the_last_resume() -> None:
    table = apply(Table(), 5, "table.resumed")
    table = apply(table, 60, "table.paused", 10)
    assert apply(table, 5, "table.resumed", 11).paused_at == instant(10)


def test_future_resume_applies_although_an_earlier_event_has_the_same_date() -> None:
    table = apply(Table(), 10, "table.resumed")
    table = apply(table, 10, "table.paused", source="/other")
    assert apply(table, 60, "table.resumed", 10).paused_at is None


# -- Pauses


@pytest.mark.parametrize(("second", "paused_at"), [(3, 3), (8, 5)])
@pytest.mark.parametrize("source", ["/scenario", "/other"])
def test_overlapping_pauses_count_from_the_earliest(
    source: str, second: float, paused_at: float
) -> None:
    table = apply(Table(), 5, "table.paused")
    assert apply(table, second, "table.paused", 10, source=source).paused_at == instant(paused_at)


@pytest.mark.parametrize("dated", [3, 5])
def test_pause_that_its_resume_has_overtaken_lasted_until_then(dated: float) -> None:
    table = apply(apply(Table(), 5, "table.resumed"), dated, "table.paused", 10)
    assert table.pauses == ((instant(dated), instant(5)),)
    assert table.paused_at is None


def test_outdated_pause_does_not_reach_back_into_an_earlier_one() -> None:
    table = apply(apply(Table(), 1, "table.paused"), 5, "table.resumed")
    table = apply(apply(table, 20, "table.paused"), 10, "table.paused", 21)
    assert table.pauses == ((instant(1), instant(5)),)
    assert table.paused_at == instant(10)


def test_pause_with_the_date_of_an_earlier_resume_does_not_lengthen_the_current_one() -> None:
    table = apply(apply(Table(), 5, "table.resumed"), 20, "table.paused")
    assert apply(table, 5, "table.paused", 21) is table


def test_outdated_resume_changes_nothing() -> None:
    table = apply(apply(Table(), 3, "table.paused"), 5, "table.resumed")
    assert apply(table, 2, "table.resumed", 10) is table


def test_outdated_pause_does_not_stop_the_table_even_if_its_resume_is_forgotten() -> None:
    table = Table(pause_events=(PauseEvent("/scenario", instant(10), resumed=True),))
    assert apply(table, 5, "table.paused", 11) is table


def test_pause_after_a_step_back_starts_when_it_arrives() -> None:
    event = make_event(5, "table.paused")
    table = apply_table_event(Table(), event, instant(-55), latest_date=instant(4))
    assert table.paused_at == instant(-55)


def test_resume_never_records_a_pause_of_negative_length() -> None:
    table = apply(Table(paused_at=instant(10)), 5, "table.resumed")
    assert table.pauses == ((instant(5), instant(5)),)


def test_shift_moves_every_pause() -> None:
    table = Table(pauses=((100, 110),), paused_at=120)
    assert table.shift(-60) == Table(pauses=((40, 50),), paused_at=60)
    assert Table().shift(-60) == Table()


# -- Ended hands


def play_hands(count: int) -> Table:
    """End hand 1 at 1 s, hand 2 at 2 s and so on, for a player who awaits a refill."""
    table = Table(accounts=(Account(player=1, spent=5),))
    for number in range(1, count + 1):
        table = apply(table, number, "hand.ended", hand_id=f"h{number}")
    return table


@pytest.mark.parametrize("count", [1, HALF, MAX_HANDS - 1, MAX_HANDS, 3 * HALF, 3 * HALF + 1])
def test_repeated_hand_never_counts_twice_towards_a_refill(count: int) -> None:
    table = play_hands(count)
    assert len(table.ended_hands) < MAX_HANDS
    for number in range(1, count + 1):
        repeated = apply(table, number, "hand.ended", 100, hand_id=f"h{number}")
        assert repeated.accounts[0].hands == count


@pytest.mark.parametrize("count", [HALF, MAX_HANDS - 1, MAX_HANDS, 3 * HALF])
def test_delayed_hand_counts_unless_16_newer_ones_have_overtaken_it(count: int) -> None:
    dated = count - 14.5
    table = apply(play_hands(count), dated, "hand.ended", 100, hand_id="delayed")
    assert table.accounts[0].hands == count + 1


@pytest.mark.parametrize("dated", [1, 200])
def test_repeated_or_future_end_of_a_known_hand_changes_nothing(dated: float) -> None:
    table = play_hands(1)
    assert apply(table, dated, "hand.ended", 100) is table


def test_hand_that_is_dated_in_the_future_counts() -> None:
    table = apply(play_hands(1), 200, "hand.ended", 100, hand_id="h2")
    assert table.accounts[0].hands == 2


@pytest.mark.parametrize("source", ["/scenario", "/other"])
def test_hand_that_ends_again_moves_the_watermark_but_does_not_count(source: str) -> None:
    table = apply(play_hands(1), 5, "hand.ended", source=source)
    assert table.hand_watermarks[-1].latest == instant(5)
    assert table.accounts[0].hands == 1


def test_delayed_hand_does_not_move_the_watermark_back() -> None:
    table = apply(play_hands(2), 1.5, "hand.ended", 3, hand_id="delayed")
    assert table.hand_watermarks[-1].latest == instant(2)
