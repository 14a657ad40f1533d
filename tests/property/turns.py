"""Play generated turns as a player, the gateways and the engine, and record what really happened.

The record uses only what these parties did and the messages that the engine received. It reads no
timeline and no state of the service. Times are milliseconds after `START`, when every clock starts.
"""

from dataclasses import dataclass, field
from typing import Any

from hypothesis import strategies as st

from statecharts.base.time import MILLISECOND, from_rfc3339
from statecharts.model.clock import union
from statecharts.model.context import MAX_CLOCK_LAG
from statecharts.model.step import Outage
from statecharts.policies.policy import Policies, Policy
from tests.support.holds import add_spare_gateway
from tests.support.recorded import RecordedShard
from tests.support.timelines import DISCARD, POLICIES, START, TURN, ShardDriver, TimedEvent

TURN_IDS = {name: TURN[name] for name in ("hand_id", "turn_id")}
TURN_TIME = 20_000
EXTENSION = 4000
LATE_START = -4000, MAX_CLOCK_LAG // MILLISECOND
"""When a turn that is reported late started, and when that report arrives."""
STOP = 15_000
DETECTION = 20
"""How long after its last heartbeat a gateway is reset or expires."""
GRACE: dict[str, Any] = {"name": "house", "grace": [{"seconds": 25}]}
PROTECTION = {"all_in_protection": {"uses": 1}}
HOUSE_RULES: dict[str, dict[str, Any]] = {
    "edited": {**GRACE, "name": "adda52"},
    # The fraction keeps this deadline apart from the times of events.
    "minimum": {**GRACE, "min_seconds_after_return": 10.07},
    "protection": {**GRACE, **PROTECTION, "grace": []},
    "both": {**GRACE, **PROTECTION},
}
EXTRA_STATES = {"disconnection_grace", "returned"}


@dataclass(frozen=True)
class Script:
    """A turn to play. Each of its `moves` is a wait in milliseconds and a method of `Table`."""

    moves: list[tuple[int, str]]
    response: str = "apply"
    """What the engine does with a decision: a `by` value, `apply`, `other`, `none` or `end`."""
    policy: str = "adda52"
    player: str = "p9"
    to_call: int = 100
    before: str | None = None
    """A move to make before the turn."""
    late_disconnect: bool = False
    """Whether open sessions turn out, after the decision, to have been dead."""
    time_bank: int = 0
    is_discard: bool = False
    is_shadow: bool = False
    """Whether the engine takes its own action instead of any decision or fallback."""
    starts_late: bool = False
    names: str = "plain"
    """How the engine names actions: `plain`, `prefixed`, or `opaque` for names nobody knows."""

    def name(self, action: str) -> str:
        """Return the engine's name for an action."""
        others = {"prefixed": f"ACTION_{action.upper()}", "opaque": f"op{sum(action.encode())}"}
        return others.get(self.names, action)


def reconnects(count: int) -> list[tuple[int, str]]:
    """Return the moves of a player who reconnects five times a second."""
    return [(100, "drop"), (100, "connect")] * count


_WAITS = (100, 900, 2000, 6000, 18_000, 21_000)
_MOVES = (
    *("drop", "drop", "connect", "connect", "crash", "silence", "switch", "recover"),
    *("outage", "pause", "extend", "restart"),
)
_EPISODES = [
    *([(wait, move)] for wait in _WAITS for move in _MOVES),
    *(reconnects(count) for count in (1, 2, 27, 40)),
]
_ENDS = [
    *([] for _ in range(5)),
    *([(wait, "act")] for wait in (2000, 18_000)),
    *([(9000, move)] for move in ("fallback", "fallback_in_outage", "time_out")),
]
_RARELY = st.sampled_from([False, False, False, False, True])
SCRIPTS = st.builds(
    Script,
    moves=st.builds(
        lambda episodes, end: [move for episode in (*episodes, end) for move in episode],
        st.lists(st.sampled_from(_EPISODES), max_size=8),
        st.sampled_from(_ENDS),
    ),
    response=st.sampled_from(
        ["apply", "apply", "other", "none", "end", "player", "engine", "fallback"]
    ),
    policy=st.sampled_from(["adda52", *HOUSE_RULES]),
    player=st.sampled_from(["p1", "p2", "p3"]),
    to_call=st.sampled_from([100, 100, 100, 0]),
    before=st.sampled_from([None, None, "drop", "crash", "connect"]),
    late_disconnect=st.booleans(),
    time_bank=st.sampled_from([0, 0, 8000]),
    is_discard=_RARELY,
    is_shadow=_RARELY,
    starts_late=_RARELY,
    names=st.sampled_from(["plain", "plain", "prefixed", "opaque"]),
)


@dataclass
class Session:
    """A connection, which has a gateway of its own."""

    id: str
    opened: int
    ended: int | None = None
    cause: str | None = None
    """The move that ended it."""

    @property
    def gateway(self) -> str:
        return f"/gateways/{self.id}"


@dataclass
class Truth:
    """What happened in a turn, up to its decision or closing unless stated otherwise."""

    presence: str = "connected"
    loss: tuple[int, str | None] | None = None
    """When and how contact with the player was last lost."""
    losses: int = 0
    returned: int | None = None
    """When contact with the player last resumed."""
    was_disconnected: bool = False
    impairment: str | None = None
    """The operator's first failure that affected the player."""
    connects: list[int] = field(default_factory=list)
    recoveries: list[tuple[str, int]] = field(default_factory=list)
    outages: list[tuple[int, int]] = field(default_factory=list)
    pauses: list[tuple[int, int]] = field(default_factory=list)
    turn_time: int = TURN_TIME
    """With the extensions and the time bank that the service has announced."""
    extended_until: int = 0
    """The clock's reading at which the extensions that were granted in extra time run out."""
    deadlines: list[int] = field(default_factory=list)
    """The deadlines that were announced to the engine."""
    has_extra_time: bool = False
    decision: dict[str, Any] | None = None
    ended: int | None = None
    closing: tuple[str, str | None, int] | None = None
    """Who closed the turn, the engine's name for the action, and when."""
    reported: int = 0
    """When the closing reached the service."""
    is_applied: bool = False
    """Whether the engine applied the decision, under a name that shows it."""
    stands: bool = False
    """Whether the engine reported applying the decision, under a name that does not deny it."""
    started: int = 0
    late_changes: list[tuple[str, int]] = field(default_factory=list)
    """The moves that changed the player's presence between the decision and the closing."""
    late_disconnect: tuple[str, int, int] | None = None
    """The gateway, and when the disconnect happened and was reported."""

    cut_off: int | None = None
    """When the service learned that a gateway had taken a live session away."""
    moves: list[str] = field(default_factory=list)
    late_moves: list[str] = field(default_factory=list)
    """The moves that were made after the decision."""

    @property
    def acted(self) -> int | None:
        """The time that dates an applied decision: its deadline, unless the engine was 1 s late."""
        if not (self.is_applied and self.closing and self.ended):
            return None
        return self.closing[2] if self.closing[2] - self.ended >= 1000 else self.ended

    @property
    def stops(self) -> tuple[tuple[int, int], ...]:
        """The periods in which the turn's clock stood still."""
        if self.cut_off is None:
            return union(self.outages + self.pauses)
        end = self.cut_off + STOP
        for start, stop in union(self.outages + self.pauses):
            end += max(0, stop - max(start, self.cut_off)) if start < end else 0
        return union([*self.outages, *self.pauses, (max(0, self.cut_off), end)])

    def reading(self, time: int) -> int:
        """Return how long the turn's clock had run at a time."""
        return time - sum(min(end, time) - start for start, end in self.stops if start < time)

    @property
    def extra_time(self) -> int:
        """The time after the turn that the player's own connection earned."""
        assert self.ended is not None
        if self.impairment or not self.has_extra_time:
            return 0
        # The unused rest of an extension does not make up for extra time that preceded it.
        used = max(self.reading(self.ended), self.extended_until)
        return max(0, used - self.turn_time)


class Table:
    """Plays one script."""

    def __init__(self, script: Script, table_id: str = "t1") -> None:
        self.script, self.id, self.truth = script, table_id, Truth()
        available = POLICIES
        if keys := HOUSE_RULES.get(script.policy):
            available = Policies({keys["name"]: Policy.model_validate(keys)}, keys["name"])
        self.driver = ShardDriver(RecordedShard(available))
        add_spare_gateway(self.driver.shard)
        self.sessions: list[Session] = []
        self.now, self._received = -9000, 0
        self._has_used_bank = False
        self._play()

    # -- Moves

    def connect(self) -> None:
        self.sessions.append(session := Session(f"s{len(self.sessions)}", self.now))
        if self._is_open:
            self.truth.connects.append(self.now)
        self._send_session("player.connected", session, self.now)

    def drop(self) -> None:
        if session := self._end_oldest("drop"):
            self._send_session("player.disconnected", session, self.now)

    def crash(self) -> None:
        if session := self._end_oldest("crash"):
            self._send_heartbeat(session, 600)
            self.now += DETECTION
            self._send("gateway.reset", {"gateway": session.gateway}, "", session.gateway)
            self._cut_off(self.now, "gateway-reset")

    def restart(self) -> None:
        if session := self._end_oldest("crash"):
            self._send_session("player.disconnected", session, self.now, reason="server-restart")
            if self._is_open:  # This is a disconnect too, so an earlier fault of the clock counts.
                self._observe_presence("restart")
            self._cut_off(self.now, "gateway-reset")

    def silence(self) -> None:
        if session := self._end_oldest("silence"):
            self._send_heartbeat(session, DETECTION / 1000)
            self._wait(DETECTION + 1)
            self._cut_off(self.now - 1, "gateway-silent")

    def switch(self) -> None:
        """Move from a gateway that has died to another, before its heartbeat expires."""
        if [session.cause for session in self.sessions].count(None) != 1 or self._has_silent:
            return
        lost, truth = self._end_oldest("switch"), self.truth
        assert lost is not None
        self._send_heartbeat(lost, DETECTION / 1000)
        self.sessions.append(session := Session(f"s{len(self.sessions)}", self.now + 1))
        if self._is_open:
            truth.connects.append(session.opened)
            self._observe_clock()
        self.now += 1
        self._send_session("player.connected", session, self.now, sole=True)
        self._wait(DETECTION)
        self._impair("gateway-silent")

    def recover(self) -> None:
        if session := next((item for item in self.sessions if item.cause == "silence"), None):
            session.ended = session.cause = None
            if self._is_open:
                self.truth.recoveries.append((session.gateway, self.now))
            self._send_heartbeat(session, 600)

    def outage(self) -> None:
        start, self.now = self.now, self.now + 7000
        if self._is_open:
            self.truth.outages.append((start, self.now))
        outage = Outage(START + start * MILLISECOND, START + self.now * MILLISECOND)
        self.driver.outputs += self.driver.shard.apply_outage(outage, outage.end).outputs

    def pause(self) -> None:
        start = self.now
        self._send("table.paused", {}, self.id)
        self.now += 5000
        if self._is_open:
            self.truth.pauses.append((start, self.now))
        self._send("table.resumed", {}, self.id)

    def extend(self) -> None:
        self._send("turn.extended", {**TURN_IDS, "seconds": EXTENSION / 1000})

    def act(self) -> None:
        if self._is_open:
            self._close("player", "call")

    def fallback(self) -> None:
        if self._is_open:
            self._close("fallback", "fold")

    def fallback_in_outage(self) -> None:
        if self._is_open:
            self.outage()
            self._observe_clock()
            self._close("fallback", "check", self.now - 3000)

    def time_out(self) -> None:
        if self._is_open:
            self._close("engine", "check")

    # -- The script

    def _play(self) -> None:
        script, truth = self.script, self.truth
        self.connect()
        if script.before:
            # The stop after a crash then ends on the grid, and so does every deadline.
            self._move(3000 - DETECTION if script.before == "crash" else 3000, script.before)
        truth.started, arrival = LATE_START if script.starts_late else (0, 0)
        self._wait(arrival - self.now)
        start = {**TURN, "to_call": script.to_call, "time_bank_seconds": script.time_bank / 1000}
        if script.is_discard:
            start = {**DISCARD, "turn_seconds": TURN["turn_seconds"]}
        start |= {"player_id": script.player, "shadow": script.is_shadow}
        self._send("turn.started", start, time=truth.started)
        self._observe_presence("start")
        if truth.cut_off is not None:  # The turn gets the rest of the stop.
            self._impair("gateway-reset")
        self.now += 10  # Events never coincide with a deadline.
        for wait, move in script.moves:
            if truth.closing is None:
                self._move(wait, move)
        while truth.ended is None:
            self._wait(1000)
        if truth.closing is None:
            self._wait(500)
            self._respond()
        if truth.decision and script.late_disconnect and truth.presence == "connected":
            self._report_late()

    def _move(self, wait: int, move: str) -> None:
        self._wait(wait)
        start = self.now
        self.truth.moves.append(move)
        if self.truth.ended is not None:
            self.truth.late_moves.append(move)
        getattr(self, move)()
        self._wait(0)
        if start > 0:
            self._observe_presence(move)
        self.now += (start - self.now) % 100  # back onto the grid of event times

    def _respond(self) -> None:
        assert self.truth.decision is not None
        match self.script.response:
            case "apply":
                self._close("decision", self.truth.decision["action"])
            case "other":
                is_check = self.truth.decision["action"] == "check"
                self._close("decision", "fold" if is_check else "check")
            case "end":
                self.truth.closing = "hand.ended", None, self.now
                self.truth.reported = self.now
                self._send("hand.ended", {"hand_id": TURN["hand_id"]}, self.id)
            case "player" | "engine" | "fallback" as by:
                self._close(by, "call" if by == "player" else "fold")

    def _report_late(self) -> None:
        """Report that the only session, which has been open throughout, died within the turn."""
        if len(self.sessions) == 1 and not self.truth.losses and not self.sessions[0].cause:
            self._wait(1000)
            self.truth.late_disconnect = self.sessions[0].gateway, 15_000, self.now
            self._send_session("player.disconnected", self.sessions[0], 15_000)

    def _close(self, by: str, action: str, time: int | None = None) -> None:
        script, truth, time = self.script, self.truth, time or self.now
        by = "engine" if script.is_shadow and by != "player" else by
        is_decided = by == "decision" and action == (truth.decision or {})["action"]
        truth.stands = is_decided or (by == "decision" and script.names == "opaque")
        truth.is_applied = is_decided and script.names != "opaque"
        truth.closing, truth.reported = (by, script.name(action), time), self.now
        truth.ended = truth.ended or self.now
        self._send("turn.acted", {**TURN_IDS, "by": by, "action": script.name(action)}, time=time)

    # -- The record

    @property
    def is_engine_timed(self) -> bool:
        """Whether the table went by the engine's timer, and not by the service's."""
        by = self.truth.closing and self.truth.closing[0]
        return self.script.is_shadow or by in {"engine", "fallback"}

    @property
    def _is_open(self) -> bool:
        return self.now >= 0 and self.truth.ended is None

    @property
    def _has_silent(self) -> bool:
        return any(session.cause == "silence" for session in self.sessions)

    @property
    def _presence(self) -> str:
        # A silent session no longer counts once the player has connected elsewhere.
        causes = {
            session.cause
            for session in self.sessions
            if session.ended is None or self.sessions[-1].opened <= session.ended
        }
        return "connected" if None in causes else "unknown" if "silence" in causes else "gone"

    def _observe_presence(self, move: str) -> None:
        truth, presence = self.truth, self._presence
        if not self._is_open:
            if truth.closing is None and presence not in {truth.presence, "unknown"}:
                truth.late_changes.append((move, self.now))
            return
        was_connected, truth.presence = truth.presence == "connected", presence
        if presence != "connected" and was_connected:
            self._record_loss()
        if presence == "connected" and not was_connected:
            truth.returned = self.now
        truth.was_disconnected |= presence == "gone" or bool(truth.losses and truth.connects)
        self._observe_clock()

    def _observe_clock(self) -> None:
        """Impair a turn whose clock was moved, unless its player was connected throughout."""
        truth = self.truth
        if (truth.started or truth.outages) and (truth.losses or truth.connects):
            self._impair("late-start" if truth.started else "outage")

    def _record_loss(self) -> None:
        truth, presence = self.truth, self._presence
        ended = [item for item in self.sessions if presence == "gone" or item.cause == "silence"]
        truth.loss = max((item.ended or 0, item.cause) for item in ended)
        truth.losses += 1

    def _wait(self, duration: int) -> None:
        """Let time pass, and receive the engine's messages."""
        truth = self.truth
        self.now += duration
        self.driver.advance_to(self.now / 1000)
        messages, self._received = self.driver.outputs[self._received :], len(self.driver.outputs)
        for message in (output.cloudevent() for output in messages):
            data = message["data"]
            if data.get("until"):
                truth.deadlines.append(to_time(data["until"]))
            if data.get("trigger") == "turn.extended":
                truth.turn_time += EXTENSION
                if data["to"] in EXTRA_STATES:
                    start = max(truth.reading(self.now), truth.extended_until)
                    truth.extended_until = start + EXTENSION
            if data.get("to") == "time_bank" and not self._has_used_bank:
                self._has_used_bank = True
                truth.turn_time += self.script.time_bank
            truth.has_extra_time |= data.get("to") in EXTRA_STATES
            if "decision.made" in message["type"]:
                truth.decision, truth.ended = data, to_time(data["deadline"])

    def _impair(self, cause: str) -> None:
        if self._is_open:
            self.truth.impairment = self.truth.impairment or cause

    def _cut_off(self, time: int, cause: str) -> None:
        self._impair(cause)
        if self.truth.ended is None and self.truth.cut_off is None:
            self.truth.cut_off = time

    def _end_oldest(self, cause: str) -> Session | None:
        session = next((item for item in self.sessions if item.cause is None), None)
        if session:
            session.ended, session.cause = self.now, cause
        return session

    # -- Events

    def _send(
        self,
        name: str,
        data: dict[str, Any],
        subject: str | None = None,
        source: str = "/engine",
        time: int | None = None,
    ) -> None:
        subject = f"{self.id}/4" if subject is None else subject
        date, arrival = (self.now if time is None else time) / 1000, self.now / 1000
        self.driver.send(TimedEvent(name, date, data, arrival, "", source, subject))

    def _send_session(self, name: str, session: Session, time: int, **more: object) -> None:
        data = {"player_id": self.script.player, "session_id": session.id, **more}
        source, subject = session.gateway, f"{self.id}/4"
        self.driver.send(TimedEvent(name, time / 1000, data, self.now / 1000, "", source, subject))

    def _send_heartbeat(self, session: Session, ttl: float) -> None:
        self._send("gateway.heartbeat", {"ttl_seconds": ttl}, "", session.gateway)


def to_time(timestamp: str) -> int:
    """Convert an RFC 3339 timestamp to milliseconds after `START`."""
    return (from_rfc3339(timestamp) - START) // MILLISECOND
