"""How reports change a player's sessions. Dates are small numbers unless a tolerance applies."""

import pytest
from msgspec.structs import replace

from statecharts.base.time import SECOND
from statecharts.model import presence
from statecharts.model.presence import (
    GATEWAY_FAILED,
    MAX_SESSIONS,
    SERVER_RESTART,
    Presence,
    Session,
    SessionEnd,
    SessionReset,
    SessionStatus,
)

PLAYER = 1
OTHER_PLAYER = 2


def live(date: int, *, source: str = "/a", player: int = PLAYER, id_: int = 1) -> Session:
    return presence.connect(Session(id_, player, source), source, date)


def end(session: Session, date: int, reason: str | None = None, arrival: int = 100) -> Session:
    return presence.disconnect(session, SessionEnd(date, arrival, reason))


def reset(session: Session, date: int) -> Session:
    lost = SessionEnd(date, 100, GATEWAY_FAILED)
    return presence.reset(session, SessionReset("/a", date, date, lost))


def replace_by_sole(session: Session, sole: Session) -> Session:
    return presence.supersede(session, sole, 90, (session,))


LIVE = live(10)
SUSPENDED = presence.suspend(LIVE, "/a", SessionEnd(20, 23))
ENDED = end(LIVE, 20)
GONE = replace(end(LIVE, 20, SERVER_RESTART), status=SessionStatus.GONE)

# -- Connects and disconnects


def test_repeated_connect_does_not_revive_a_suspended_session() -> None:
    assert presence.connect(SUSPENDED, "/a", 10) == SUSPENDED


def test_later_connect_keeps_the_date_since_which_a_session_is_live() -> None:
    assert presence.connect(LIVE, "/a", 30).since == 10


def test_connect_reopens_a_session_on_its_own_gateway_and_from_its_own_date() -> None:
    session = presence.connect(end(LIVE, 20, SERVER_RESTART), "/b", 30)
    assert session.is_live
    assert (session.source, session.since, session.cut_off_at) == ("/b", 30, None)


@pytest.mark.parametrize(("date", "is_live"), [(19, False), (20, False), (21, True)])
def test_connect_must_be_dated_after_the_disconnect(*, date: int, is_live: bool) -> None:
    assert presence.connect(ENDED, "/a", date).is_live is is_live


def test_overtaken_connect_keeps_the_record_of_being_cut_off() -> None:
    session = presence.connect(end(LIVE, 20, SERVER_RESTART), "/a", 15)
    assert session.cut_off_at == 100


@pytest.mark.parametrize(("date", "since"), [(9, 20), (10, 10), (15, 15), (25, 20)])
def test_earliest_disconnect_since_the_connect_counts(date: int, since: int) -> None:
    assert end(ENDED, date).since == since


def test_disconnect_that_is_dated_before_the_connect_ends_the_session_at_the_connect() -> None:
    assert end(LIVE, 5).since == 10


def test_first_of_two_ends_with_one_date_keeps_its_reason() -> None:
    assert reset(ENDED, 20).end == ENDED.end


def test_disconnect_after_a_departure_starts_a_new_history() -> None:
    session = end(GONE, 30)
    assert (session.since, session.connected_at, session.cut_off_at) == (30, None, None)


def test_last_ended_session_is_an_ended_one_of_the_seated_player() -> None:
    others = [live(30, id_=2), end(live(10, player=OTHER_PLAYER), 40), GONE]
    assert presence.last_ended_session(others, PLAYER) is None
    assert presence.last_ended_session([*others, ENDED], PLAYER) == ENDED


def test_without_a_connect_the_first_session_to_end_dates_the_disconnect() -> None:
    first = end(Session(1, PLAYER, "/a"), 20)
    second = end(Session(2, PLAYER, "/a"), 30)
    assert presence.last_ended_session([first, second], PLAYER) == first


def test_later_disconnect_without_a_connect_does_not_overrule_the_engine() -> None:
    sessions = (end(Session(1, PLAYER, "/a"), 30),)
    found = presence.find_presence(sessions, PLAYER, engine_connected=False, at=20)
    assert found is Presence.DISCONNECTED


def test_connect_from_before_a_departure_does_not_bring_the_session_back() -> None:
    assert presence.connect(GONE, "/a", 20) == GONE
    assert presence.connect(GONE, "/a", 21).is_live


# -- A gateway's silence and reset


@pytest.mark.parametrize(
    ("other", "expected"),
    [
        (end(live(21, source="/b", id_=2), 30), Presence.DISCONNECTED),
        (end(live(20, source="/b", id_=2), 30), Presence.UNKNOWN),
        (end(live(21, source="/a", id_=2), 30), Presence.UNKNOWN),
        (live(21, source="/b", player=OTHER_PLAYER), Presence.UNKNOWN),
    ],
)
def test_suspended_session_stops_counting_once_its_player_connects_elsewhere(
    other: Session, expected: Presence
) -> None:
    assert presence.find_presence((SUSPENDED, other), PLAYER, None) is expected


def test_live_session_still_counts_when_its_player_connects_elsewhere() -> None:
    sessions = (LIVE, live(30, source="/b", id_=2))
    assert presence.current_sessions(sessions, PLAYER) == list(sessions)
    assert presence.current_sessions(sessions, OTHER_PLAYER) == []


def test_disconnect_in_a_silence_keeps_its_date_but_counts_from_the_next_heartbeat() -> None:
    resumed = presence.resume(SUSPENDED, "/a", 30)
    ended = presence.disconnect(resumed, SessionEnd(19, 32))
    assert ended.since == 19
    assert ended.end_counts_from(max_delay=100) == 30


def test_only_its_own_gateway_resumes_or_forgets_a_session() -> None:
    assert presence.resume(SUSPENDED, "/a", 30) == replace(LIVE, resumed_at=30)
    assert presence.resume(SUSPENDED, "/b", 30) == SUSPENDED
    assert presence.forget(SUSPENDED, "/b") == SUSPENDED


def test_forgetting_ends_a_suspended_session_as_the_operators_failure() -> None:
    session = presence.forget(SUSPENDED, "/a")
    assert session.status is SessionStatus.DEAD
    assert session.end == SessionEnd(20, 23, GATEWAY_FAILED)


def test_forgetting_keeps_the_reason_of_a_session_that_had_ended() -> None:
    assert presence.forget(ENDED, "/a") == ENDED


@pytest.mark.parametrize(("date", "since"), [(15, 15), (30, 20)])
def test_reset_ends_a_suspended_session_at_its_last_heartbeat_at_the_latest(
    date: int, since: int
) -> None:
    session = reset(SUSPENDED, date)
    assert (session.status, session.since) == (SessionStatus.DEAD, since)


def test_reset_spares_a_session_that_has_no_connect() -> None:
    for session in (end(Session(1, PLAYER, "/a"), 30), end(GONE, 30)):
        assert reset(session, 25) == session


def test_reset_does_not_cut_off_a_player_who_has_left_the_seat() -> None:
    replaced = replace_by_sole(LIVE, live(20, id_=2))
    for session in (LIVE, replaced):
        gone = replace(session, status=SessionStatus.GONE)
        assert reset(gone, 15) == gone


# -- A connect with `sole`


@pytest.mark.parametrize(
    ("sole", "status"),
    [
        (live(9, id_=2), SessionStatus.LIVE),
        (live(10, id_=2), SessionStatus.KILLED),
        (live(9, source="/b", id_=2), SessionStatus.KILLED),
        (live(20, player=OTHER_PLAYER), SessionStatus.LIVE),
    ],
)
def test_sole_spares_other_players_and_later_sessions_of_its_gateway(
    sole: Session, status: SessionStatus
) -> None:
    assert replace_by_sole(LIVE, sole).status is status


def test_sole_leaves_alone_a_session_that_had_ended_or_never_opened() -> None:
    for session in (ENDED, end(Session(1, PLAYER, "/a"), 40)):
        assert replace_by_sole(session, live(30, id_=2)) == session


def test_sole_keeps_the_end_of_a_suspended_session_that_the_player_had_left() -> None:
    earlier = (SUSPENDED, live(25, source="/b", id_=2))
    session = presence.supersede(SUSPENDED, live(30, source="/b", id_=3), 30, earlier)
    assert (session.status, session.since) == (SessionStatus.KILLED, 20)


@pytest.mark.parametrize(("after", "cut_off_at"), [(-1, 100), (SECOND - 1, 100), (SECOND, None)])
def test_restart_cuts_off_a_session_that_sole_replaced_less_than_a_second_before(
    after: int, cut_off_at: int | None
) -> None:
    session = replace_by_sole(LIVE, live(20, source="/b", id_=2))
    assert end(session, 20 + after, SERVER_RESTART).cut_off_at == cut_off_at


def test_session_is_cut_off_only_once() -> None:
    assert end(reset(LIVE, 20), 21, SERVER_RESTART, arrival=200).cut_off_at == 100


@pytest.mark.parametrize("date", [5, 10, 20])
def test_restart_does_not_cut_off_a_session_that_the_player_had_ended(date: int) -> None:
    assert end(end(LIVE, date, arrival=50), 30, SERVER_RESTART).cut_off_at is None


@pytest.mark.parametrize("date", [10, 25])
def test_restart_does_not_cut_off_a_replaced_session_that_the_player_had_ended(date: int) -> None:
    session = replace_by_sole(LIVE, live(10, source="/b", id_=2))
    assert end(end(session, date, arrival=95), 30, SERVER_RESTART).cut_off_at is None


# -- The limit on a seat's sessions


def test_other_players_sessions_are_evicted_first_and_then_ended_ones() -> None:
    first = live(10, player=OTHER_PLAYER)
    own = [live(10, id_=number) for number in range(2, MAX_SESSIONS)]
    new = live(30, id_=100)
    newer = live(40, id_=101)
    sessions = presence.add_session([*own, ENDED, first], new, PLAYER)
    assert sessions == (*own, ENDED, new)
    assert presence.add_session(sessions, newer, PLAYER) == (*own, new, newer)


def test_ended_session_that_was_reported_first_is_evicted_even_before_a_replaced_one() -> None:
    replaced = replace_by_sole(LIVE, live(30, id_=100))
    later = [end(live(10, id_=number), 20, arrival=60) for number in range(3, MAX_SESSIONS + 1)]
    first = end(live(10, id_=2), 20, arrival=50)
    new = live(40, id_=101)
    assert presence.add_session([replaced, *later, first], new, PLAYER) == (replaced, *later, new)
