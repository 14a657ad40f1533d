"""Records of older versions, made into ones of the next: plain JSON types, in and out.

A version is never written again once a later one exists; what it looked like is told here alone.
"""

from __future__ import annotations

from typing import Any

_TURN, _SESSIONS = 5, 6
_AT_END = 21
"""In a seat of versions 1 to 3, and in its turn."""
_ACCOUNTS = 5
"""In a table of version 3."""
_DEAD, _KILLED = 2, 3
"""What may be known of a session."""


def from_1(record: dict[str, Any]) -> dict[str, Any]:
    """Version 2 has the reasons of losses, extensions, statuses, pauses, accounts and storms."""
    return {
        **record,
        "version": 2,
        "facts": {**record["facts"], "storms": []},
        "seats": [[touched, story, _seat_from_1(seat)] for touched, story, seat in record["seats"]],
        "tables": [[*table, [], [], []] for table in record["tables"]],
    }


def _seat_from_1(seat: list[Any]) -> list[Any]:
    upgraded = [2, *seat[1:], 0, [], []]
    upgraded[_SESSIONS] = _sessions_from_1(seat[_SESSIONS])
    if (turn := seat[_TURN]) is not None:
        at_end = [[at, until, _sessions_from_1(sessions)] for at, until, sessions in turn[_AT_END]]
        upgraded[_TURN] = [*turn[:_AT_END], at_end, *turn[_AT_END + 1 :]]
    return upgraded


def _sessions_from_1(sessions: list[list[int]]) -> list[list[Any]]:
    return [[*session, None] for session in sessions]


def from_2(record: dict[str, Any]) -> dict[str, Any]:
    """Version 3 has the traces of losses and of turns; of a turn last, where it may be left out."""
    return {
        **record,
        "version": 3,
        "seats": [[touched, story, _seat_from_2(seat)] for touched, story, seat in record["seats"]],
    }


def _seat_from_2(seat: list[Any]) -> list[Any]:
    upgraded = [3, *seat[1:]]
    upgraded[_SESSIONS] = _sessions_from_2(seat[_SESSIONS])
    if (turn := seat[_TURN]) is not None:
        at_end = [[at, until, _sessions_from_2(sessions)] for at, until, sessions in turn[_AT_END]]
        upgraded[_TURN] = [*turn[:_AT_END], at_end, *turn[_AT_END + 1 :]]
    return upgraded


def _sessions_from_2(sessions: list[list[Any]]) -> list[list[Any]]:
    return [[*session, None] for session in sessions]


def from_3(record: dict[str, Any]) -> dict[str, Any]:
    """Version 4 has all losses of a session, when hands ended and when the table stood still."""
    return {
        **record,
        "version": 4,
        "seats": [[touched, story, _seat_from_3(seat)] for touched, story, seat in record["seats"]],
        "tables": [_table_from_3(table) for table in record["tables"]],
    }


def _table_from_3(table: list[Any]) -> list[Any]:
    accounts = [[*account, 0] for account in table[_ACCOUNTS]]
    return [*table[:_ACCOUNTS], accounts, *table[_ACCOUNTS + 1 :], [], []]


def _seat_from_3(seat: list[Any]) -> list[Any]:
    upgraded = [4, *seat[1:]]
    upgraded[_SESSIONS] = _sessions_from_3(seat[_SESSIONS])
    if (turn := seat[_TURN]) is not None:
        at_end = [[at, until, _sessions_from_3(sessions)] for at, until, sessions in turn[_AT_END]]
        upgraded[_TURN] = [*turn[:_AT_END], at_end, *turn[_AT_END + 1 :]]
    return upgraded


def _sessions_from_3(sessions: list[list[Any]]) -> list[list[Any]]:
    return [_session_from_3(session) for session in sessions]


def _session_from_3(session: list[Any]) -> list[Any]:
    """Of its losses the latest one was kept, which is the first one then; it has been live."""
    id_, player, source, stamp, since, status, reason, trace = session
    floor = stamp - 1 if status == _DEAD else stamp  # as new, a word that it is connected counts
    killed_at = since if status == _KILLED else None
    losses = [[stamp, since, reason, trace]] if status == _DEAD else []
    return [id_, player, source, stamp, status, floor, since, killed_at, losses]
