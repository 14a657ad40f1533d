"""The statechart of a seat: when a player's time ends. The machine and the diagrams come from here.

Before an event reaches the chart, `admission` reduces it to a signal. When the time has ended,
`decision_table` chooses the action. Timers run on the turn's clock, which pauses and outages stop.

Of a signal's branches, the first whose guards hold is taken. If none does, the enclosing state
handles the signal. `policies/adda52.md` lists the clauses and assumptions that are cited.
The lengths of the buffer and the grace period come from the policy: see `policies/adda52.yaml`.
"""

# fmt: off
from statecharts import actions, guards
from statecharts.base.states import Signal, State
from statecharts.notation import Branch, Choice, Node, Timer, transitions_of

EXTRA_TIME = Choice("extra_time", [
    Branch("grace-begins-connected", State.RETURNED,
        "the player may have been disconnected when the turn ended, and is connected now",
        when=[guards.grace_owed, guards.connected], clause="assumption 2", recovery=True),
    Branch("grace-begins", State.DISCONNECTION_GRACE,
        "the player was not connected when the turn ended",
        when=[guards.grace_owed], clause="I.ii.B"),
    Branch("minimum-time", State.RETURNED,
        "the player reconnected shortly before the turn ended and may still act",
        when=[guards.minimum_owed]),
    Branch("storm-hold-at-turn-end", State.STORM_HOLD,
        "many players disconnected at once, so the decision is postponed", when=[guards.storm]),
    Branch("left-to-engine", State.IDLE,
        "the policy leaves a connected player's timeout to the engine",
        when=[guards.left_to_engine]),
    Branch("time-up", State.AUTO_ACTION, "the player's time has run out"),
])

END_OF_TURN = Choice("end_of_turn", [
    Branch("disconnected-check", State.AUTO_ACTION, "the player is disconnected and can check",
        when=[guards.disconnected, guards.checks_at_once, guards.no_storm], clause="I.i"),
    Branch("disconnected-fold", State.AUTO_ACTION,
        "the player is disconnected and has no money in the pot",
        when=[guards.disconnected, guards.nothing_in_pot, guards.no_storm], clause="I.ii.A"),
    Branch("disconnected-discard", State.AUTO_ACTION, "the player is disconnected and must discard",
        when=[guards.disconnected, guards.discard], clause="D6"),
    Branch("buffer-begins", State.BUFFER, "the buffer lets events in transit arrive",
        when=[guards.has_buffer], clause="T7"),
    Branch("no-buffer", EXTRA_TIME, "no buffer applies"),
])

TURN_TIMER = Timer("turn time", lambda turn: turn.timer_end)
GRACE_TIMER = Timer("grace period", actions.grace_end)
EXTEND = Branch("extended", None, "the engine extended the turn", do=actions.extend_turn)
RETURN = "the player reconnected and may still act"
RECOVER = "the player's gateway is running again"
HOLD = Branch("storm-hold-in-grace", State.STORM_HOLD,
    "many players disconnected at once, so the decision is postponed", when=[guards.storm])

ACTING = Node(State.ACTING, "the turn timer is running", timer=TURN_TIMER, on={
    Signal.TIMEOUT: [
        Branch("time-bank-begins", State.TIME_BANK, "the player has a time bank",
            when=[guards.has_bank], clause="T4"),
        Branch("turn-over", END_OF_TURN, "the turn timer expired", clause="I")],
    Signal.EXTEND: [EXTEND]})

TIME_BANK = Node(State.TIME_BANK, "the time bank is running",
    timer=Timer("time bank", lambda turn: turn.end), entry=actions.start_bank, on={
    Signal.TIMEOUT: [Branch("time-bank-over", END_OF_TURN, "the time bank expired")],
    Signal.EXTEND: [EXTEND]})

DISCARDING = Node(State.DISCARDING, "the discard timer is running", timer=TURN_TIMER, on={
    Signal.TIMEOUT: [Branch("discard-over", END_OF_TURN, "the discard timer expired")],
    Signal.EXTEND: [EXTEND]})

BUFFER = Node(State.BUFFER, "waiting for events that were in transit when the turn ended",
    timer=Timer("buffer", lambda turn: turn.end + turn.buffer), entry=actions.start_buffer, on={
    Signal.TIMEOUT: [Branch("buffer-over", EXTRA_TIME, "the buffer expired")],
    Signal.RECONNECT: [
        Branch("reconnected-in-buffer", State.RETURNED, RETURN,
            when=[guards.grace_owed], do=actions.grant_time_to_act, clause="assumption 2")],
    Signal.DISCONNECT: [
        Branch("grace-begins-on-report", State.DISCONNECTION_GRACE,
            "a delayed event shows that the player was disconnected when the turn ended",
            when=[guards.no_fixed_buffer, guards.disconnected, guards.grace_owed], recovery=True)],
    Signal.EXTEND: [
        Branch("late-discard-extension", State.DISCARDING, "the engine extended the discard",
            when=[guards.discard], do=actions.extend_turn, recovery=True),
        Branch("late-time-bank-extension", State.TIME_BANK, "the engine extended the time bank",
            when=[guards.in_bank], do=actions.extend_turn, recovery=True),
        Branch("late-extension", State.ACTING, "the engine extended the turn",
            do=actions.extend_turn, recovery=True)]})

GRACE = Node("grace", "the player has extra time because of a disconnect",
    entry=actions.start_grace, exit=actions.charge_grace, on={
    Signal.TIMEOUT: [
        HOLD, Branch("grace-over", State.AUTO_ACTION, "the extra time expired", clause="I.ii.B")],
    Signal.EXTEND: [
        Branch("grace-extended", None, "the engine had extended the turn",
            do=actions.extend_grace, recovery=True)],
    }, children=[
    Node(State.DISCONNECTION_GRACE, "waiting for the player to reconnect", timer=GRACE_TIMER, on={
        Signal.RECONNECT: [
            Branch("reconnected", State.RETURNED, RETURN,
                do=actions.grant_time_to_act, clause="assumption 2")],
        Signal.RECOVER: [Branch("gateway-recovered", State.RETURNED, RECOVER, recovery=True)]}),
    Node(State.RETURNED, "the player has reconnected and may still act",
        timer=Timer("rest of the grace period", actions.return_end), on={
        Signal.DISCONNECT: [
            Branch("disconnected-in-hold", State.STORM_HOLD,
                "the player disconnected again during the storm hold", when=[guards.held]),
            Branch("too-many-disconnects", State.DISCONNECTION_GRACE,
                "the player exceeded the disconnect limit, so the grace period ends now",
                when=[guards.too_many_disconnects], do=actions.end_grace),
            Branch("disconnected-again", State.DISCONNECTION_GRACE,
                "the player disconnected again; the deadline does not change",
                do=actions.count_disconnect, clause="assumption 2")],
        Signal.RECONNECT: [
            Branch("reconnected-again", None, RETURN, do=actions.grant_time_to_act)]}),
    Node(State.STORM_HOLD, "waiting for a disconnect storm to pass",
        timer=Timer("storm hold", actions.grace_end), entry=actions.start_hold, on={
        Signal.RECONNECT: [
            Branch("reconnected-in-hold", State.RETURNED, RETURN, do=actions.grant_time_to_act)],
        Signal.RECOVER: [Branch("recovered-in-hold", State.RETURNED, RECOVER, recovery=True)]})])

CHART = (
    Node(State.IDLE, "no turn is open", entry=actions.close_turn, on={
        Signal.START: [
            Branch("turn-uncovered", None, "the policy does not cover this turn",
                when=[guards.uncovered], do=actions.announce_uncovered, clause="opening note"),
            Branch("discard-begins", State.DISCARDING, "the discard timer starts",
                when=[guards.starts_discard], clause="D6"),
            Branch("turn-begins", State.ACTING, "the turn timer starts", clause="T3")]}),
    Node("open", "the player may act", entry=actions.open_turn, exit=actions.charge_bank,
        # Presence is data, which matters only when a timer expires or extra time is running.
        ignores=[Signal.DISCONNECT, Signal.RECONNECT, Signal.RECOVER],
        children=[ACTING, TIME_BANK, DISCARDING, BUFFER, GRACE], on={
        Signal.CLOSE: [Branch("closed", State.IDLE, "the engine closed the turn")],
        Signal.AWAY: [
            Branch("marked-away", State.AUTO_ACTION, "the player is marked away",
                when=[guards.away])]}),
    Node(State.AUTO_ACTION, "waiting for the engine to apply the decision",
        entry=actions.decide, on={
        Signal.CLOSE: [Branch("decision-closed", State.IDLE, "the engine closed the turn")]}),
)
# fmt: on

PATHS = {path[-1].name: path for top in CHART for path in top.walk()}
"""Each state by name, preceded by the states that enclose it."""
TRANSITIONS = tuple(item for path in PATHS.values() for item in transitions_of(path[-1]))
