"""What a backend can break, by name."""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple

from actors.contract.conformance.roles import Role


class Rule(StrEnum):
    """What can be broken, in the order in which it is told."""

    MALFORMED = "malformed"
    BINARY_MODE = "binary-mode"
    TOO_LARGE = "too-large"
    MISSING_ID = "missing-id"
    ID_REUSED = "id-reused"
    UNKNOWN_TYPE = "unknown-type"
    BAD_SUBJECT = "bad-subject"
    NAIVE_TIME = "naive-time"
    BAD_TIME = "bad-time"
    SKEWED_CLOCK = "skewed-clock"
    FLOAT_MONEY = "float-money"
    BAD_MONEY = "bad-money"
    IMPOSSIBLE_MONEY = "impossible-money"
    INVALID_DATA = "invalid-data"
    WRONG_SLOT = "wrong-slot"
    NOT_PERSISTENT = "not-persistent"
    NO_DECISION_TO_MAKE = "no-decision-to-make"
    REFUSED = "refused"
    TURN_ID_REUSED = "turn-id-reused"
    HAND_ID_REUSED = "hand-id-reused"
    START_NOT_NEWER = "start-not-newer"
    UNKNOWN_TURN = "unknown-turn"
    ACTED_BEFORE_STARTED = "acted-before-started"
    TURN_NEVER_CLOSED = "turn-never-closed"
    REPEATED_ANEW = "repeated-anew"
    TURN_CLOSED_TWICE = "turn-closed-twice"
    VACATED_BUT_PLAYING = "vacated-but-playing"
    DECISION_UNHEARD = "decision-unheard"
    DECISION_FORESTALLED = "decision-forestalled"
    DECISION_IGNORED = "decision-ignored"
    DECISION_CHANGED = "decision-changed"
    DECISION_UNMARKED = "decision-unmarked"
    DECISION_TWICE = "decision-carried-out-twice"
    DECISION_INVENTED = "decision-invented"
    PLAYERS_DIFFER = "players-differ"
    SESSION_WITHOUT_END = "session-without-end"
    UNKNOWN_SESSION = "unknown-session"
    SESSION_UNTOLD = "session-untold"
    SEAT_UNTOLD = "seat-untold"
    LOSS_UNTOLD = "loss-untold"
    SOLE_UNTRUE = "sole-untrue"
    SESSION_REUSED = "session-reused"
    SESSION_OF_TWO_SOURCES = "session-of-two-sources"
    DISCONNECT_NOT_LATER = "disconnect-not-later"
    LOSS_STAMPED_LATE = "loss-stamped-late"
    RESET_TOO_LATE = "reset-too-late"
    UNKNOWN_GATEWAY = "unknown-gateway"


class Told(NamedTuple):
    """What is told along with a finding."""

    role: Role
    why: str
    todo: str
