"""The seat's transition table, from which the state machine and the diagrams are built.

A transition reads: name, source states, trigger, target state. Exactly one entry matches any
input, so order does not matter. Citations are explained in `policies/adda52.md`.
"""

# fmt: off
from statecharts.base.states import (  # noqa: I001 - wrapped by hand to keep the table near the top
    BETTING_STATES, OPEN_STATES, PRESENCE_TRIGGERS, TURN_STATES, TURN_TIME_STATES, State, Trigger)
from statecharts.effects import timeouts, timers, turns
from statecharts.guards.events import (
    Activity, AwayUpdate, CardChoice, Departure, Extension, HandId, PresenceUpdate, Start, TurnId)
from statecharts.guards.timeouts import (
    AtTurnEnd, AwayAction, Bet, Buffer, Card, Clock, ConnectedBuffer, ConnectedTimeout, Decider,
    ExtraTime, FreeCheck, Grace, GraceUses, Kind, LateExtension, OutageGrace, OutageOverlap, Player,
    Protection, StormHold, TimeBank, Timer)
from statecharts.messages.errors import RejectionCode
from statecharts.model.transitions import Transition, any_of, ignore, internal, reject, transition
from statecharts.policies.rules import Action, Rule

TIME_UP = (Timer.DUE, TimeBank.NONE)
TIME_UP_DISCONNECTED = (*TIME_UP, Kind.BETTING, Player.DISCONNECTED)
GRACE_EXPIRED = (Timer.DUE, Player.DISCONNECTED, StormHold.NONE)
GRACE_OWED = (AtTurnEnd.DISCONNECTED, ExtraTime.AVAILABLE)

# idle -> acting -> buffer -> disconnection_grace -> auto_action -> idle
MAIN_PATH = (
    *transition("turn-begins", State.IDLE, Trigger.TURN_STARTED, State.ACTING,
        description="the turn timer starts", citation="T3",
        when=[Start.TURN], effect=turns.open_turn),
    *transition("disconnected-check", TURN_TIME_STATES, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the player is disconnected and can check", citation="I.i",
        when=[*TIME_UP_DISCONNECTED, Grace.CAN_CHECK, StormHold.NONE],
        effect=timeouts.decide, decision=(Action.CHECK, Rule.CHECK_AVAILABLE)),
    *transition("disconnected-fold", TURN_TIME_STATES, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the player is disconnected and has no money in the pot", citation="I.ii.A",
        when=[*TIME_UP_DISCONNECTED, Grace.NOTHING_IN_POT, StormHold.NONE],
        effect=timeouts.decide, decision=(Action.FOLD, Rule.NOTHING_IN_POT)),
    *transition("buffer-begins", TURN_TIME_STATES, Trigger.DEADLINE, State.BUFFER,
        description="the buffer runs before the grace period", citation="I.ii.B, T7",
        when=[*TIME_UP_DISCONNECTED, Grace.ELIGIBLE, Buffer.APPLIES], effect=timeouts.enter_buffer),
    *transition("grace-begins", State.BUFFER, Trigger.DEADLINE, State.DISCONNECTION_GRACE,
        description="the player was disconnected when the turn ended", citation="I.ii.B",
        when=[Timer.DUE, *GRACE_OWED], effect=timeouts.enter_grace),
    *transition("grace-over", State.DISCONNECTION_GRACE, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the grace period expired with the player disconnected", citation="I.ii.B, D7",
        when=[*GRACE_EXPIRED, Protection.NONE, FreeCheck.UNAVAILABLE],
        effect=timeouts.decide, decision=(Action.FOLD, Rule.GRACE_EXPIRED)),
    *transition("decision-applied", State.AUTO_ACTION, Trigger.TURN_ACTED, State.IDLE,
        description="the engine closed the turn",
        when=[TurnId.CURRENT], effect=turns.close_after_action),
)

# -- Core behaviour --------------------------------------------------------------------------------

ALL_STATES = tuple(State)
UNTIMED_STATES = (State.IDLE, State.AUTO_ACTION)
AFTER_TURN_TIME_STATES = (State.BUFFER, State.DISCONNECTION_GRACE, State.RETURNED)

# The machine applies a presence event to the seat's sessions before it evaluates these guards.
NOW_CONNECTED = (PresenceUpdate.NEW, Player.CONNECTED)
NOW_DISCONNECTED = (PresenceUpdate.NEW, Player.DISCONNECTED)

RECONNECTS = (
    *transition("reconnected-in-buffer", State.BUFFER, PRESENCE_TRIGGERS, State.RETURNED,
        description="the player reconnected and may still act", citation="assumption 2",
        when=[*NOW_CONNECTED, *GRACE_OWED], effect=timeouts.enter_returned),
    *transition("reconnected", State.DISCONNECTION_GRACE, PRESENCE_TRIGGERS, State.RETURNED,
        description="the player reconnected and may still act", citation="assumption 2",
        when=NOW_CONNECTED, effect=timeouts.enter_returned),
    *transition("disconnected-again", State.RETURNED, PRESENCE_TRIGGERS, State.DISCONNECTION_GRACE,
        description="the player disconnected again; the deadline does not change",
        citation="assumption 2",
        when=[*NOW_DISCONNECTED, GraceUses.REMAINING], effect=timeouts.resume_grace),
    *transition("reconnected-timeout-fold", State.RETURNED, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the player reconnected but did not act in time", citation="assumption 2",
        when=[Timer.DUE, Bet.FACING],
        effect=timeouts.decide, decision=(Action.FOLD, Rule.TURN_TIMEOUT)),
    *transition("reconnected-timeout-check", State.RETURNED, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the player reconnected but did not act in time, and can check",
        when=[Timer.DUE, Bet.NONE],
        effect=timeouts.decide, decision=(Action.CHECK, Rule.TURN_TIMEOUT)),
    *internal("presence-recorded", (*UNTIMED_STATES, *TURN_TIME_STATES, State.DISCARDING),
        PRESENCE_TRIGGERS,
        description="the connection status is recorded; it matters only when a turn times out",
        when=[PresenceUpdate.NEW], effect=timeouts.accept_presence),
    *internal("disconnected-in-buffer", State.BUFFER, PRESENCE_TRIGGERS,
        description="the player was disconnected when the turn ended and still is",
        when=[*NOW_DISCONNECTED, *GRACE_OWED, Buffer.APPLIES], effect=timeouts.accept_presence),
    *internal("still-disconnected", State.DISCONNECTION_GRACE, PRESENCE_TRIGGERS,
        description="the player was disconnected when the turn ended and still is",
        when=NOW_DISCONNECTED, effect=timeouts.accept_presence),
    *internal("still-connected", State.RETURNED, PRESENCE_TRIGGERS,
        description="the player is still connected",
        when=NOW_CONNECTED, effect=timeouts.stay_returned),
    *internal("connected-at-turn-end", State.BUFFER, PRESENCE_TRIGGERS,
        description="the player was connected when the turn ended, so there is no grace period",
        citation="assumption 1",
        when=[PresenceUpdate.NEW, any_of(AtTurnEnd.CONNECTED, AtTurnEnd.JUST_RECONNECTED)],
        effect=timeouts.accept_presence),
)

TIME_UP_CONNECTED = (*TIME_UP, Kind.BETTING, Player.CONNECTED, OutageGrace.NONE)

CONNECTED_TIMEOUTS = (
    *transition("timeout-check", TURN_TIME_STATES, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the player timed out while connected and can check", citation="assumption 9",
        when=[*TIME_UP_CONNECTED, ConnectedBuffer.SKIPPED, ConnectedTimeout.DECIDE, Bet.NONE],
        effect=timeouts.decide, decision=(Action.CHECK, Rule.TURN_TIMEOUT)),
    *transition("timeout-fold", TURN_TIME_STATES, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the player timed out while connected and faces a bet",
        citation="assumption 9",
        when=[*TIME_UP_CONNECTED, ConnectedBuffer.SKIPPED, ConnectedTimeout.DECIDE, Bet.FACING],
        effect=timeouts.decide, decision=(Action.FOLD, Rule.TURN_TIMEOUT)),
    *transition("buffer-begins-connected", TURN_TIME_STATES, Trigger.DEADLINE, State.BUFFER,
        description="the player appears connected, but a disconnect event may be in transit",
        citation="assumption 1",
        when=[*TIME_UP_CONNECTED, ConnectedBuffer.APPLIES], effect=timeouts.wait_for_report),
    *transition("buffer-over-fold", State.BUFFER, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the player was connected when the turn ended and faces a bet",
        citation="assumption 1",
        when=[Timer.DUE, AtTurnEnd.CONNECTED, ConnectedTimeout.DECIDE, Bet.FACING],
        effect=timeouts.decide, decision=(Action.FOLD, Rule.TURN_TIMEOUT)),
    *transition("buffer-over-check", State.BUFFER, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the player was connected when the turn ended and can check",
        citation="assumption 1",
        when=[Timer.DUE, AtTurnEnd.CONNECTED, ConnectedTimeout.DECIDE, Bet.NONE],
        effect=timeouts.decide, decision=(Action.CHECK, Rule.TURN_TIMEOUT)),
    *transition("grace-over-connected-fold", State.DISCONNECTION_GRACE, Trigger.DEADLINE,
        State.AUTO_ACTION,
        description="the grace period expired; the player is connected and faces a bet",
        citation="assumption 2",
        when=[Timer.DUE, Player.CONNECTED, Bet.FACING],
        effect=timeouts.decide, decision=(Action.FOLD, Rule.TURN_TIMEOUT)),
    *transition("grace-over-connected-check", State.DISCONNECTION_GRACE, Trigger.DEADLINE,
        State.AUTO_ACTION,
        description="the grace period expired; the player is connected and can check",
        when=[Timer.DUE, Player.CONNECTED, Bet.NONE],
        effect=timeouts.decide, decision=(Action.CHECK, Rule.TURN_TIMEOUT)),
)

TURN_CLOSING = (
    *transition("acted", OPEN_STATES, Trigger.TURN_ACTED, State.IDLE,
        description="the engine reported an action before the deadline", citation="I",
        when=[TurnId.CURRENT], effect=turns.close_after_action),
    *transition("cancelled", TURN_STATES, Trigger.TURN_CANCELLED, State.IDLE,
        description="the engine cancelled the turn",
        when=[TurnId.CURRENT], effect=turns.close_turn),
    *transition("hand-over", TURN_STATES, Trigger.HAND_ENDED, State.IDLE,
        description="the hand ended",
        when=[HandId.CURRENT], effect=turns.close_turn),
    *transition("player-left", TURN_STATES, Trigger.SEAT_VACATED, State.IDLE,
        description="the player left the seat",
        when=[Departure.ENDS_TURN], effect=turns.close_after_departure),
    *transition("table-closed", TURN_STATES, Trigger.TABLE_CLOSED, State.IDLE,
        description="the table closed",
        when=[Departure.ENDS_TURN], effect=turns.close_after_departure),
    *transition("turn-superseded", TURN_STATES, Trigger.TURN_STARTED, State.IDLE,
        description="a new turn started before the engine closed the previous one",
        when=[any_of(Start.UNCOVERED, Start.DISCARD, Start.TURN)],
        effect=turns.close_turn, redispatch=True),
    *internal("player-left-between-turns", ALL_STATES, Trigger.SEAT_VACATED,
        description="the player who left has no turn here; their sessions are removed",
        when=[Departure.NO_TURN], effect=turns.record_departure),
    *internal("table-closed-between-turns", State.IDLE, Trigger.TABLE_CLOSED,
        description="the table closed with no turn open; the seat's sessions are removed",
        when=[Departure.NO_TURN], effect=turns.record_departure),
    *ignore("other-hand-over", ALL_STATES, Trigger.HAND_ENDED,
        description="the seat has no turn in that hand", when=[HandId.OTHER]),
)

DISCARDS = (
    *transition("discard-begins", State.IDLE, Trigger.TURN_STARTED, State.DISCARDING,
        description="the discard timer starts", citation="D6",
        when=[Start.DISCARD], effect=turns.open_turn),
    *transition("discard-chosen-card", State.DISCARDING, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the discard timer expired and the player had chosen a card", citation="D6a",
        when=[Timer.DUE, Decider.SERVICE, Card.CHOSEN],
        effect=timeouts.decide, decision=(Action.DISCARD, Rule.CHOSEN_CARD)),
    *transition("discard-rightmost-card", State.DISCARDING, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the discard timer expired with no card chosen", citation="D6b",
        when=[Timer.DUE, Decider.SERVICE, Card.NONE],
        effect=timeouts.decide, decision=(Action.DISCARD, Rule.RIGHTMOST_CARD)),
    *internal("card-chosen", State.DISCARDING, Trigger.CARD_CHOSEN,
        description="the player's latest choice replaces any earlier one", citation="assumption 7",
        when=[CardChoice.CURRENT], effect=turns.apply_choice),
    *internal("card-chosen-in-advance", ALL_STATES, Trigger.CARD_CHOSEN,
        description="the choice is stored until that hand's discard starts", citation="D6a",
        when=[CardChoice.EARLY], effect=turns.store_choice),
)

# -- Optional features, enabled by the policy or the engine ----------------------------------------

TIME_BANKS = transition("time-bank-begins", State.ACTING, Trigger.DEADLINE, State.TIME_BANK,
    description="the turn timer expired and the player has a time bank", citation="assumption 3",
    when=[Timer.DUE, TimeBank.AVAILABLE], effect=timeouts.start_time_bank)

GRACE_USED_UP = (*TIME_UP_DISCONNECTED, Grace.USED_UP, StormHold.NONE, Protection.NONE)

GRACE_VARIANTS = (
    # With `grace: []`
    *transition("grace-not-offered", TURN_TIME_STATES, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the player is disconnected and faces a bet; the policy has no grace period",
        when=[*TIME_UP_DISCONNECTED, Grace.NOT_OFFERED, StormHold.NONE, Protection.NONE],
        effect=timeouts.decide, decision=(Action.FOLD, Rule.NO_GRACE)),
    # With `buffer_seconds: 0`
    *transition("grace-begins-without-buffer", TURN_TIME_STATES, Trigger.DEADLINE,
        State.DISCONNECTION_GRACE,
        description="the player is disconnected and qualifies for a grace period",
        citation="I.ii.B",
        when=[*TIME_UP_DISCONNECTED, Grace.ELIGIBLE, Buffer.SKIPPED],
        effect=timeouts.enter_grace_directly),
    *transition("grace-begins-on-report", State.BUFFER, PRESENCE_TRIGGERS,
        State.DISCONNECTION_GRACE,
        description="a delayed event shows that the player was disconnected when the turn ended",
        when=[*NOW_DISCONNECTED, *GRACE_OWED, Buffer.SKIPPED], effect=timeouts.enter_grace),
    # With `min_seconds_after_return`
    *transition("minimum-time", State.BUFFER, Trigger.DEADLINE, State.RETURNED,
        description="the player reconnected shortly before the turn ended and may still act",
        when=[Timer.DUE, AtTurnEnd.JUST_RECONNECTED, Player.CONNECTED],
        effect=timeouts.grant_minimum_time),
    *transition("minimum-time-disconnected", State.BUFFER, Trigger.DEADLINE,
        State.DISCONNECTION_GRACE,
        description="the player disconnected again, but keeps the minimum time after a reconnect",
        when=[Timer.DUE, AtTurnEnd.JUST_RECONNECTED, Player.DISCONNECTED],
        effect=timeouts.grant_minimum_time),
    # With `disconnected_before_turn: no_grace`
    *transition("disconnected-before-turn", TURN_TIME_STATES, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the player disconnected before the turn began, so there is no grace period",
        citation="assumption 8",
        when=[*TIME_UP_DISCONNECTED, Grace.DISCONNECTED_BEFORE_TURN, StormHold.NONE],
        effect=timeouts.decide, decision=(Action.FOLD, Rule.AWAY_BEFORE_TURN)),
    # With `free_check: after_grace`
    *transition("grace-over-check", State.DISCONNECTION_GRACE, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the grace period expired; the player is disconnected and can check",
        when=[*GRACE_EXPIRED, Protection.NONE, FreeCheck.ALLOWED],
        effect=timeouts.decide, decision=(Action.CHECK, Rule.CHECK_AFTER_GRACE)),
    # With `free_check: never`, which folds even when there is nothing to call
    *transition("check-forbidden", TURN_TIME_STATES, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the policy never checks for a disconnected player",
        when=[*TIME_UP_DISCONNECTED, Grace.CHECK_FORBIDDEN, StormHold.NONE],
        effect=timeouts.decide, decision=(Action.FOLD, Rule.NO_FREE_CHECK)),
    *transition("grace-over-check-forbidden", State.DISCONNECTION_GRACE, Trigger.DEADLINE,
        State.AUTO_ACTION,
        description="the grace period expired; the policy never checks for a disconnected player",
        when=[*GRACE_EXPIRED, Protection.NONE, FreeCheck.FORBIDDEN],
        effect=timeouts.decide, decision=(Action.FOLD, Rule.NO_FREE_CHECK)),
    # With `budget`, `grace_uses_per_hand` or `grace_starts_at`, grace time can run out early
    *transition("grace-used-up-fold", TURN_TIME_STATES, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the player has no grace time left and faces a bet",
        when=[*GRACE_USED_UP, FreeCheck.UNAVAILABLE],
        effect=timeouts.decide, decision=(Action.FOLD, Rule.GRACE_USED_UP)),
    *transition("grace-used-up-check", TURN_TIME_STATES, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the player has no grace time left and can check",
        when=[*GRACE_USED_UP, FreeCheck.ALLOWED],
        effect=timeouts.decide, decision=(Action.CHECK, Rule.CHECK_AFTER_GRACE)),
    *transition("grace-used-up-check-forbidden", TURN_TIME_STATES, Trigger.DEADLINE,
        State.AUTO_ACTION,
        description="no grace time is left; the policy never checks for a disconnected player",
        when=[*GRACE_USED_UP, FreeCheck.FORBIDDEN],
        effect=timeouts.decide, decision=(Action.FOLD, Rule.NO_FREE_CHECK)),
    # With `grace_uses_per_turn`
    *transition("too-many-disconnects", State.RETURNED, PRESENCE_TRIGGERS,
        State.DISCONNECTION_GRACE,
        description="the player exceeded the disconnect limit, so the grace period ends now",
        when=[*NOW_DISCONNECTED, GraceUses.EXHAUSTED], effect=timeouts.end_grace),
)

NO_EXTRA_TIME = any_of(ExtraTime.USED_UP, ExtraTime.NOT_OFFERED)

ALL_IN_PROTECTION = (
    *transition("all-in-at-turn-end", TURN_TIME_STATES, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the player has no grace time, but all-in protection keeps them in the hand",
        when=[*TIME_UP_DISCONNECTED, any_of(Grace.NOT_OFFERED, Grace.USED_UP), StormHold.NONE,
              Protection.AVAILABLE],
        effect=timeouts.decide, decision=(Action.ALL_IN, Rule.ALL_IN_PROTECTED)),
    *transition("all-in-after-grace", State.DISCONNECTION_GRACE, Trigger.DEADLINE,
        State.AUTO_ACTION,
        description="the grace period expired, but all-in protection keeps the player in the hand",
        when=[*GRACE_EXPIRED, Protection.AVAILABLE],
        effect=timeouts.decide, decision=(Action.ALL_IN, Rule.ALL_IN_PROTECTED)),
    *internal("disconnect-reported", State.BUFFER, PRESENCE_TRIGGERS,
        description="the player counts as disconnected at the turn end, but has no grace time",
        when=[PresenceUpdate.NEW, AtTurnEnd.DISCONNECTED, NO_EXTRA_TIME],
        effect=timeouts.accept_presence),
    *transition("all-in-after-report", State.BUFFER, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the player was disconnected when the turn ended and has all-in protection",
        when=[Timer.DUE, AtTurnEnd.DISCONNECTED, NO_EXTRA_TIME, Protection.AVAILABLE],
        effect=timeouts.decide, decision=(Action.ALL_IN, Rule.ALL_IN_PROTECTED)),
    *transition("unprotected-no-grace", State.BUFFER, Trigger.DEADLINE, State.AUTO_ACTION,
        description="all-in protection excludes this disconnect; the policy has no grace period",
        when=[Timer.DUE, AtTurnEnd.DISCONNECTED, ExtraTime.NOT_OFFERED, Protection.NONE],
        effect=timeouts.decide, decision=(Action.FOLD, Rule.NO_GRACE)),
    *transition("unprotected-grace-used-up", State.BUFFER, Trigger.DEADLINE, State.AUTO_ACTION,
        description="all-in protection excludes this disconnect, and no grace time is left",
        when=[Timer.DUE, AtTurnEnd.DISCONNECTED, ExtraTime.USED_UP, Protection.NONE],
        effect=timeouts.decide, decision=(Action.FOLD, Rule.GRACE_USED_UP)),
    *ignore("protection-reset", ALL_STATES, Trigger.PROTECTION_RESET,
        description="all-in protection is tracked per table, so the seat does not change"),
)

NOT_ELIGIBLE_FOR_GRACE = any_of(*(value for value in Grace if value is not Grace.ELIGIBLE))

# A disconnect storm is many players disconnecting at once, which suggests a server-side failure.
STORM_HOLDS = (
    *transition("storm-hold-at-turn-end", TURN_TIME_STATES, Trigger.DEADLINE,
        State.DISCONNECTION_GRACE,
        description="many players disconnected at once, so the decision is postponed",
        when=[*TIME_UP_DISCONNECTED, NOT_ELIGIBLE_FOR_GRACE, StormHold.ACTIVE],
        effect=timeouts.hold_at_turn_end),
    *internal("storm-hold-in-grace", State.DISCONNECTION_GRACE, Trigger.DEADLINE,
        description="many players disconnected at once, so the decision is postponed",
        when=[Timer.DUE, Player.DISCONNECTED, StormHold.ACTIVE], effect=timeouts.hold_in_grace),
)

AWAY_TRIGGERS = (Trigger.PLAYER_AWAY, Trigger.PLAYER_BACK)

# A player can mark themselves away. Their turns are then decided without waiting for a timeout.
AWAY_STATUS = (
    *internal("away-status-recorded", ALL_STATES, AWAY_TRIGGERS,
        description="the away status is stored for later turns",
        when=[AwayUpdate.NEW], effect=turns.store_away_status),
    *internal("away-status-applied", OPEN_STATES, AWAY_TRIGGERS,
        description="a turn is decided immediately while its player is marked away",
        when=[AwayUpdate.AFFECTS_TURN], effect=turns.apply_away_status),
    *internal("acted-without-open-turn", ALL_STATES, Trigger.TURN_ACTED,
        description="that turn is not open, but the action shows that the player is back",
        when=[any_of(TurnId.CLOSED, TurnId.UNKNOWN), Activity.PLAYER_BACK],
        effect=turns.record_activity),
    *transition("marked-away-check", BETTING_STATES, Trigger.AWAY_TIMER, State.AUTO_ACTION,
        description="the player is marked away and can check",
        when=[Timer.DUE, AwayAction.CHECK],
        effect=timeouts.decide, decision=(Action.CHECK, Rule.AWAY_STATUS)),
    *transition("marked-away-fold", BETTING_STATES, Trigger.AWAY_TIMER, State.AUTO_ACTION,
        description="the player is marked away",
        when=[Timer.DUE, AwayAction.FOLD],
        effect=timeouts.decide, decision=(Action.FOLD, Rule.AWAY_STATUS)),
    *transition("marked-away-bring-in", TURN_TIME_STATES, Trigger.AWAY_TIMER, State.AUTO_ACTION,
        description="the player is marked away and must post the bring-in",
        when=[Timer.DUE, AwayAction.POST],
        effect=timeouts.decide, decision=(Action.POST, Rule.BRING_IN_POSTED)),
    *transition("marked-away-stand-pat", TURN_TIME_STATES, Trigger.AWAY_TIMER, State.AUTO_ACTION,
        description="the player is marked away, so they draw no cards",
        when=[Timer.DUE, AwayAction.STAND_PAT],
        effect=timeouts.decide, decision=(Action.STAND_PAT, Rule.STOOD_PAT)),
    *transition("marked-away-chosen-card", State.DISCARDING, Trigger.AWAY_TIMER, State.AUTO_ACTION,
        description="the player is marked away and has chosen a card",
        when=[Timer.DUE, AwayAction.DISCARD, Card.CHOSEN],
        effect=timeouts.decide, decision=(Action.DISCARD, Rule.CHOSEN_CARD)),
    *transition("marked-away-rightmost-card", State.DISCARDING, Trigger.AWAY_TIMER,
        State.AUTO_ACTION,
        description="the player is marked away and has not chosen a card",
        when=[Timer.DUE, AwayAction.DISCARD, Card.NONE],
        effect=timeouts.decide, decision=(Action.DISCARD, Rule.RIGHTMOST_CARD)),
)

STUD_AND_DRAW = (
    *transition("bring-in-timeout", TURN_TIME_STATES, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the player timed out and must post the bring-in",
        when=[*TIME_UP, Kind.BRING_IN, Decider.SERVICE],
        effect=timeouts.decide, decision=(Action.POST, Rule.BRING_IN_POSTED)),
    *transition("draw-timeout", TURN_TIME_STATES, Trigger.DEADLINE, State.AUTO_ACTION,
        description="the player timed out, so they draw no cards",
        when=[*TIME_UP, Kind.DRAW, Decider.SERVICE],
        effect=timeouts.decide, decision=(Action.STAND_PAT, Rule.STOOD_PAT)),
)

LEFT_TO_ENGINE = (
    *internal("turn-uncovered", State.IDLE, Trigger.TURN_STARTED,
        description="the policy does not cover this game format, variant or kind of turn",
        when=[Start.UNCOVERED], effect=turns.publish_uncovered),
    *transition("timeout-left-to-engine", TURN_TIME_STATES, Trigger.DEADLINE, State.IDLE,
        description="the policy leaves a connected player's timeout to the engine",
        when=[*TIME_UP_CONNECTED, ConnectedBuffer.SKIPPED, ConnectedTimeout.LEAVE_TO_ENGINE],
        effect=turns.close_turn),
    *transition("buffer-over-left-to-engine", State.BUFFER, Trigger.DEADLINE, State.IDLE,
        description="the player was connected when the turn ended, so the engine decides",
        when=[Timer.DUE, AtTurnEnd.CONNECTED, ConnectedTimeout.LEAVE_TO_ENGINE],
        effect=turns.close_turn),
    *transition("bring-in-or-draw-left-to-engine", TURN_TIME_STATES, Trigger.DEADLINE, State.IDLE,
        description="the policy leaves a connected player's timeout to the engine",
        when=[*TIME_UP, any_of(Kind.BRING_IN, Kind.DRAW), Decider.ENGINE], effect=turns.close_turn),
    *transition("discard-left-to-engine", State.DISCARDING, Trigger.DEADLINE, State.IDLE,
        description="the policy leaves a connected player's timeout to the engine",
        when=[Timer.DUE, Decider.ENGINE], effect=turns.close_turn),
)

FAILOVER = (
    *internal("table-claimed", TURN_STATES, Trigger.TABLE_CLAIMED,
        description="an engine took over the turns that started before its claim",
        effect=turns.apply_claim),
    *ignore("nothing-to-claim", State.IDLE, Trigger.TABLE_CLAIMED,
        description="the seat has no turn"),
    *ignore("table-queried", ALL_STATES, Trigger.TABLE_QUERY,
        description="a query changes nothing"),
)

# -- Postponed deadlines ---------------------------------------------------------------------------

CLOCK_CHANGES = (
    *internal("turn-extended", (*TURN_TIME_STATES, State.DISCARDING), Trigger.TURN_EXTENDED,
        description="the engine extended the turn",
        when=[Extension.CURRENT], effect=timers.extend_turn),
    *internal("timer-paused", OPEN_STATES, Trigger.TABLE_PAUSED,
        description="the table was paused, so the timer stops",
        when=[Clock.RUNNING], effect=timers.pause_timers),
    *internal("timer-resumed", OPEN_STATES, Trigger.TABLE_RESUMED,
        description="the table resumed, so the timer continues with the remaining time",
        when=[Clock.PAUSED], effect=timers.resume_timers),
    *ignore("nothing-to-pause", UNTIMED_STATES, (Trigger.TABLE_PAUSED, Trigger.TABLE_RESUMED),
        description="the seat has no timer"),
)

OUTAGES = (
    *internal("turn-end-postponed", TURN_TIME_STATES, Trigger.OUTAGE,
        description="the turn would have ended during an outage, so it is extended",
        when=[OutageOverlap.INSIDE], effect=timers.postpone_turn_end),
    *internal("deadline-postponed", (*AFTER_TURN_TIME_STATES, State.DISCARDING), Trigger.OUTAGE,
        description="the deadline fell within an outage, so it moves to the end of the outage",
        when=[OutageOverlap.INSIDE], effect=timers.postpone_deadlines),
    *transition("reconnected-during-outage", TURN_TIME_STATES, Trigger.DEADLINE, State.RETURNED,
        description="the player was disconnected at the original deadline and has reconnected",
        citation="assumption 2",
        when=[*TIME_UP, Kind.BETTING, Player.CONNECTED, OutageGrace.OWED],
        effect=timeouts.enter_returned_directly),
    *ignore("deadline-outside-outage", OPEN_STATES, Trigger.OUTAGE,
        description="the outage does not affect the deadline", when=[OutageOverlap.OUTSIDE]),
    *ignore("nothing-to-postpone", UNTIMED_STATES, Trigger.OUTAGE,
        description="the seat has no timer"),
)

# -- Invalid, duplicate and out-of-order input -----------------------------------------------------

INVALID_EVENTS = (
    *reject("stale-start", ALL_STATES, Trigger.TURN_STARTED, RejectionCode.STALE,
        description="the turn began more than 10 minutes before the message arrived",
        when=[Start.STALE]),
    *reject("turn-id-reused", ALL_STATES, Trigger.TURN_STARTED, RejectionCode.TURN_ID_REUSED,
        description="a different turn in this seat had this turn_id; use a new id for every turn",
        when=[Start.TURN_ID_REUSED]),
    *reject("hand-id-reused", ALL_STATES, Trigger.TURN_STARTED, RejectionCode.HAND_ID_REUSED,
        description="a hand with this hand_id ended before the turn; use a new id for every hand",
        when=[Start.HAND_ID_REUSED]),
    # A delayed start looks the same as a new turn from an engine whose clock has stepped back.
    *reject("start-after-later-turn", ALL_STATES, Trigger.TURN_STARTED, RejectionCode.OUT_OF_ORDER,
        description="the turn is dated before this seat's latest turn; check the engine's clock",
        when=[Start.SUPERSEDED]),
    *reject("start-after-departure", ALL_STATES, Trigger.TURN_STARTED, RejectionCode.OUT_OF_ORDER,
        description="the turn is dated before the player left or the table closed; "
            "check the engine's clock",
        when=[Start.DEPARTED]),
    *reject("no-chips", ALL_STATES, Trigger.TURN_STARTED, RejectionCode.NO_DECISION_TO_MAKE,
        description="a betting turn requires a stack above 0", when=[Start.NO_CHIPS]),
    *reject("start-with-unknown-card", ALL_STATES, Trigger.TURN_STARTED, RejectionCode.UNKNOWN_CARD,
        description="the chosen card is not one of the player's cards", when=[Start.UNKNOWN_CARD]),
    *reject("unknown-card-chosen", State.DISCARDING, Trigger.CARD_CHOSEN,
        RejectionCode.UNKNOWN_CARD,
        description="the chosen card is not one of the player's cards",
        when=[CardChoice.UNKNOWN_CARD]),
)

TIMER_TRIGGERS = (Trigger.DEADLINE, Trigger.AWAY_TIMER)

DUPLICATES = (
    # Events that were already received
    *ignore("duplicate-start", ALL_STATES, Trigger.TURN_STARTED,
        description="the turn has already started or ended", when=[Start.DUPLICATE]),
    *ignore("duplicate-action", ALL_STATES, Trigger.TURN_ACTED,
        description="the turn is closed", when=[TurnId.CLOSED, Activity.NO_CHANGE]),
    *ignore("duplicate-cancellation", ALL_STATES, Trigger.TURN_CANCELLED,
        description="the turn is closed", when=[TurnId.CLOSED]),
    *ignore("duplicate-presence", ALL_STATES, PRESENCE_TRIGGERS,
        description="the same or a newer event for that session was already received",
        when=[PresenceUpdate.DUPLICATE]),
    *ignore("duplicate-away-status", ALL_STATES, AWAY_TRIGGERS,
        description="the same or a newer away status was already received",
        when=[AwayUpdate.DUPLICATE]),
    *ignore("duplicate-choice", ALL_STATES, Trigger.CARD_CHOSEN,
        description="the same or a newer card choice was already received",
        when=[CardChoice.DUPLICATE]),
    *ignore("duplicate-departure", ALL_STATES, Trigger.SEAT_VACATED,
        description="the same or a newer departure was already received",
        when=[Departure.DUPLICATE]),
    *ignore("duplicate-extension", ALL_STATES, Trigger.TURN_EXTENDED,
        description="the extension was already received", when=[Extension.DUPLICATE]),
    *ignore("already-paused", OPEN_STATES, Trigger.TABLE_PAUSED,
        description="the timer is already paused", when=[Clock.PAUSED]),
    *ignore("already-running", OPEN_STATES, Trigger.TABLE_RESUMED,
        description="the timer is already running", when=[Clock.RUNNING]),

    # Events that arrive before the start of their turn
    *internal("action-before-start", ALL_STATES, Trigger.TURN_ACTED,
        description="the action arrived before its turn started, so the turn will not be opened",
        when=[TurnId.UNKNOWN, Activity.NO_CHANGE], effect=turns.mark_turn_closed),
    *internal("cancellation-before-start", ALL_STATES, Trigger.TURN_CANCELLED,
        description="the turn was cancelled before its start arrived, so it will not be opened",
        when=[TurnId.UNKNOWN], effect=turns.mark_turn_closed),
    *internal("extension-before-start", ALL_STATES, Trigger.TURN_EXTENDED,
        description="the extension is stored until its turn starts",
        when=[Extension.EARLY], effect=timers.store_extension),

    # Events that arrive late
    *transition("late-extension", State.BUFFER, Trigger.TURN_EXTENDED, State.ACTING,
        description="the engine had extended the turn before it ended",
        when=[Extension.CURRENT, LateExtension.TURN], effect=timers.reopen_turn),
    *transition("late-time-bank-extension", State.BUFFER, Trigger.TURN_EXTENDED, State.TIME_BANK,
        description="the engine had extended the time bank before it ended",
        when=[Extension.CURRENT, LateExtension.TIME_BANK], effect=timers.reopen_turn),
    *internal("late-extension-in-grace", (State.DISCONNECTION_GRACE, State.RETURNED),
        Trigger.TURN_EXTENDED,
        description="the engine had extended the turn, so the grace period ends later",
        when=[Extension.CURRENT, any_of(LateExtension.TURN, LateExtension.TIME_BANK)],
        effect=timers.extend_grace),
    *ignore("start-after-hand", ALL_STATES, Trigger.TURN_STARTED,
        description="the hand has ended", when=[Start.HAND_ENDED]),
    *ignore("choice-too-late", ALL_STATES, Trigger.CARD_CHOSEN,
        description="the discard or its hand has ended", when=[CardChoice.TOO_LATE]),
    *ignore("extension-too-late", AFTER_TURN_TIME_STATES, Trigger.TURN_EXTENDED,
        description="the turn timer is no longer running",
        when=[Extension.CURRENT, LateExtension.TOO_LATE]),
    *ignore("extension-after-decision", State.AUTO_ACTION, Trigger.TURN_EXTENDED,
        description="the turn has been decided", when=[Extension.CURRENT]),
    *ignore("extension-of-closed-turn", ALL_STATES, Trigger.TURN_EXTENDED,
        description="the turn is closed", when=[Extension.CLOSED]),
    *internal("outdated-departure", TURN_STATES, Trigger.SEAT_VACATED,
        description="the departure is dated before the current turn",
        when=[Departure.BEFORE_TURN], effect=turns.record_departure),
    *internal("outdated-table-close", OPEN_STATES, Trigger.TABLE_CLOSED,
        description="the table closure is dated before the current turn",
        when=[Departure.BEFORE_TURN, Clock.RUNNING], effect=turns.record_departure),
    *internal("outdated-table-close-after-decision", State.AUTO_ACTION, Trigger.TABLE_CLOSED,
        description="the table closure is dated before the current turn",
        when=[Departure.BEFORE_TURN], effect=turns.record_departure),
    *internal("outdated-table-close-ends-pause", OPEN_STATES, Trigger.TABLE_CLOSED,
        description="the table closure is dated before the current turn, but it ends the pause",
        when=[Departure.BEFORE_TURN, Clock.PAUSED], effect=turns.record_departure_and_resume),

    # Timers that no longer apply
    *ignore("timer-cancelled", UNTIMED_STATES, TIMER_TRIGGERS, description="the seat has no timer"),
    *ignore("timer-rescheduled", OPEN_STATES, TIMER_TRIGGERS,
        description="the deadline has changed since the timer was set", when=[Timer.STALE]),
)
# fmt: on

SECTIONS = {
    "Main path": MAIN_PATH,
    "Disconnects and reconnects": RECONNECTS,
    "Timeouts of connected players": CONNECTED_TIMEOUTS,
    "Closing a turn": TURN_CLOSING,
    "Discards": DISCARDS,
    "Time bank": TIME_BANKS,
    "Grace period options": GRACE_VARIANTS,
    "All-in protection": ALL_IN_PROTECTION,
    "Disconnect storms": STORM_HOLDS,
    "Away status": AWAY_STATUS,
    "Stud and draw games": STUD_AND_DRAW,
    "Turns left to the engine": LEFT_TO_ENGINE,
    "Engine failover": FAILOVER,
    "Extensions and pauses": CLOCK_CHANGES,
    "Outages": OUTAGES,
    "Invalid events": INVALID_EVENTS,
    "Duplicate and out-of-order events": DUPLICATES,
}
TABLE = tuple(entry for section in SECTIONS.values() for entry in section)
TRANSITIONS = tuple(entry for entry in TABLE if isinstance(entry, Transition))
