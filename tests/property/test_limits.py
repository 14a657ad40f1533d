"""What is counted over a player's turns, as the model counts it: whatever he and the engine do."""

from collections import Counter
from dataclasses import dataclass, field, replace
from typing import Any

from hypothesis import example, given
from hypothesis import strategies as st

from actors.shard.shard import Shard
from statecharts.messages.outputs import DecisionMade, Output, SeatAdvice, SeatChanged
from tests.property.model import SECOND, Arrival, Model, ModelEvent, Room, presence, seconds, turns
from tests.property.strategies import asks_for_the_loss, rooms
from tests.property.world import (
    FOR_EVER,
    START,
    World,
    is_left_out,
    policies_of,
    restored,
    tell,
)

FACING = {"to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100}
MONEY: list[dict[str, Any]] = [
    FACING,
    FACING,
    FACING | {"pots": [600], "time_bank_seconds": 2},
    FACING | {"contributed_voluntarily": 0},
    FACING | {"to_call": 0},
    FACING | {"protection_left": 1},
]
WHAT = ["turn", "turn", "turn", "lost", "lost", "lost", "gone", "up", "up", "sole", "acted",
        "acted", "played", "hand", "hand", "off", "away", "back", "left", "closed", "protect",
        "extend", "pause", "resume", "resume", "reset", "restart"]  # fmt: skip
Course = list[tuple[str, float | str, float, int]]
ANYTHING: st.SearchStrategy[Course] = st.lists(
    st.tuples(
        st.sampled_from(WHAT),
        st.sampled_from([0, 0.5, 1, 1, 2, 4, "end", "end", "end"]),  # later
        st.sampled_from([0, 0, 0, 0, 0, 0, 1, 2]),  # late
        st.integers(0, 5),
    ),
    min_size=1,
    max_size=3,
)
# He is lost before his turn or in it, and not back before its end; what is told of that once more,
# what comes then, and how the turn is closed.
LOST_AGAIN = st.lists(
    st.tuples(st.sampled_from(["lost", "gone"]), st.sampled_from([1, 2]), st.just(0), st.just(0)),
    max_size=2,
)
IN_THE_GRACE = st.lists(
    st.tuples(
        st.sampled_from(["lost", "up", "up", "away", "restart", "pause", "resume"]),
        st.sampled_from([0, 1, 2, 4, 8]),
        st.just(0),
        st.just(0),
    ),
    max_size=3,
)
ROUND: st.SearchStrategy[Course] = st.builds(
    lambda number, session, before, again, then, close, after: [
        *([("lost", 0, 0, session), ("turn", before, 0, number)] if before else []),
        *([] if before else [("turn", 0, 0, number), ("lost", 1, 0, session)]),
        *again,
        ("wait", "end", 0, 0),
        ("wait", "end", 0, 0),
        *then,
        (close, after, 0, 1),
    ],
    st.sampled_from([0, 0, 0, 1, 2, 3, 4, 5]),
    st.integers(0, 1),
    st.sampled_from([0, 0, 2, 8, 40]),
    LOST_AGAIN,
    IN_THE_GRACE,
    st.sampled_from(["acted", "played", "played", "hand", "hand", "left", "off"]),
    st.sampled_from([0, 1, 3, 5, "end", "end"]),
)
COURSES: st.SearchStrategy[Course] = st.lists(
    st.one_of(ROUND, ROUND, ANYTHING), min_size=2, max_size=8
).map(lambda parts: [step for part in parts for step in part])
MANY = 40
# Many hands end; the first of them are told again; and many are told late that ended before it all.
HANDS: st.SearchStrategy[Course] = st.sampled_from(["hands", "hands", "again", "old"]).map(
    lambda what: [(what, 1, 0, 1)]
)
BACK: Course = [("up", 1, 0, 0)]
# All of what he has is used, in one turn; or was before its end, since he was lost long before it.
USED: Course = [("turn", 0, 0, 0), ("lost", 1, 0, 0), ("wait", 40, 0, 0), ("played", 0, 0, 0)]
LONG_LOST: Course = [("lost", 1, 0, 0), ("turn", 40, 0, 0), ("wait", 40, 0, 0),
                     ("played", 0, 0, 0)]  # fmt: skip
BETWEEN: st.SearchStrategy[Course] = HANDS.map(lambda hands: [*BACK, *USED, *hands, *BACK, *USED])
LONG_COURSES: st.SearchStrategy[Course] = st.lists(
    st.one_of(
        ROUND,
        ROUND.map(lambda part: [*BACK, *part]),
        st.sampled_from([[*BACK, *USED], [*BACK, *LONG_LOST, *BACK, *USED]]),
        ANYTHING,
        HANDS,
        BETWEEN,
        BETWEEN,
    ),
    min_size=2,
    max_size=8,
).map(lambda parts: [step for part in parts for step in part])
LIMITED = rooms(
    ["grace", "grace_eligibility", "grace_starts_at", "grace_uses_per_turn", "grace_uses_per_hand",
     "budget.per", "budget.seconds", "budget.refill_every_hands", "budget.refill_seconds",
     "all_in_protection.uses", "all_in_protection.not_for_reasons", "buffer_seconds", "buffer_for",
     "free_check", "min_seconds_after_return", "max_seconds_after_return", "disconnected_before_turn",
     "away_status", "on_connected_timeout", "advice.after"]
)  # fmt: skip
BUDGETED = rooms(
    ["grace", "grace_eligibility", "grace_starts_at", "grace_uses_per_turn", "grace_uses_per_hand",
     "budget.per", "budget.seconds", "budget.refill_every_hands", "budget.refill_seconds",
     "all_in_protection.uses", "buffer_seconds", "buffer_for", "free_check",
     "max_seconds_after_return", "disconnected_before_turn", "advice.after", "advice.advise"]
)  # fmt: skip
# A budget that counts from the loss, and hands that earn it again.
FROM_LOSS: st.SearchStrategy[dict[str, Any]] = st.builds(
    lambda lasts, needs, budget, every: {
        "grace": [{"seconds": lasts}],
        "grace_starts_at": "disconnect",
        "grace_eligibility": needs,
        "budget": {"seconds": budget, "per": "table", "refill_every_hands": every},
        "buffer_seconds": 0,
    },
    st.sampled_from([10, 20]),
    st.sampled_from(["any_chip", "nothing"]),
    st.sampled_from([6, 10, 20]),
    st.sampled_from([None, 30]),
)


@dataclass
class Script:
    """One player at one table: what he does, as gateways and engines tell it."""

    room: dict[str, Any]
    turn: int = 0
    hand: int = 1
    ended: list[ModelEvent] = field(default_factory=list)

    def all_told(self, what: str, stamp: int, number: int) -> list[ModelEvent]:
        """Return what is told where that may be more than one event, or none."""
        if what == "again":
            return self.ended[:30]
        if what not in ("hands", "old"):
            told = self.told(what, stamp, number)
            return [] if told is None else [told]
        first = stamp - MANY if what == "hands" else START - SECOND
        hands = [
            ModelEvent("hand.ended", first + of_them, {"hand_id": f"h{self.hand + of_them}"})
            for of_them in range(MANY)
        ]
        self.hand += MANY
        if what == "hands":
            self.ended += hands
        return hands

    def told(  # noqa: C901, PLR0911, PLR0912 - one case for each event
        self, what: str, stamp: int, number: int
    ) -> ModelEvent | None:
        ids = {"hand_id": f"h{self.hand}", "turn_id": f"u{self.turn}"}
        player = {"player_id": "p"}
        word = {**player, "session_id": f"s{number % 2}"}
        reason = {"reason": "closed"} if stamp // SECOND % 3 == 0 else {}
        match what:
            case "turn":
                self.turn += 1
                ids |= {"turn_id": f"u{self.turn}"}
                data = {**ids, **player, "turn_seconds": 5, "format": "cash", **MONEY[number]}
                return ModelEvent("turn.started", stamp, data, seat=1)
            case "hand":
                self.hand += 1
                players = {"players": ["q"]} if number == 0 else {}
                return ModelEvent("hand.ended", stamp, {"hand_id": ids["hand_id"], **players})
            case "gone":  # nobody has heard of it
                word |= {"session_id": f"s{self.turn + 9}"}
                return ModelEvent("player.disconnected", stamp, word, seat=1, source="/gateway")
            case "lost":
                return ModelEvent(
                    "player.disconnected", stamp, word | reason, seat=1, source="/gateway"
                )
            case "up" | "sole":
                word |= {"sole": what == "sole"}  # type: ignore[dict-item]
                return ModelEvent("player.connected", stamp, word, seat=1, source="/gateway")
            case "acted" | "played":
                by = "player" if what == "acted" else "decision"
                return ModelEvent("turn.acted", stamp, {**ids, "by": by}, seat=1)
            case "off":
                return ModelEvent("turn.cancelled", stamp, ids, seat=1)
            case "away" | "back":
                return ModelEvent(f"player.{what}", stamp, player, seat=1)
            case "left":
                return ModelEvent("seat.vacated", stamp, player, seat=1)
            case "extend":
                return ModelEvent("turn.extended", stamp, {**ids, "seconds": number + 1}, seat=1)
            case "reset" if not asks_for_the_loss(self.room):
                return ModelEvent(
                    "gateway.reset", stamp, {"gateway": "/gateway"}, source="/gateway"
                )
            case "closed":
                return ModelEvent("table.closed", stamp, {}) if number == 0 else None
            case "protect":
                return ModelEvent("protection.reset", stamp, player if number % 2 else {})
            case "pause" | "resume":
                return ModelEvent(f"table.{what}d", stamp, {})
        return None


@given(course=COURSES, room=LIMITED, lag=st.sampled_from([None, None, 2 * SECOND]))
def test_what_is_counted_over_turns_is_as_the_documents_say(
    course: Course, room: dict[str, Any], lag: int | None
) -> None:
    world, script = World(lag, room), Script(room)
    for what, later, late, number in course:
        last = world.model.steps("t1", 1, world.now)[-1:]
        end, now = last[0].until if last else None, world.now
        world.wait(max(now, end or 0) if isinstance(later, str) else now + seconds(later))
        if what == "restart":
            world.restart()
            continue
        told = script.told(what, world.now - seconds(late), number)
        if told is not None and not is_left_out(world, told):
            world.tell(told)
        world.check()
    world.end()


# -- Dropping and returning never gets more than the policy says: from what is published alone, and
# where it counts from the loss, from the words on that


@dataclass
class Used:
    """What a turn has given beyond its end, as its changes of state tell it."""

    hand: str
    beyond: int = 0
    """From the turn end, or the end of the buffer, until it was closed, if he was away in it."""
    times_away: int = 0
    counts_from: int | None = None
    ended: int = 0
    """The turn end."""
    lost: int | None = None
    """Where it counts from the loss."""


@dataclass
class Ledger:
    """What has been given since it was last full, or new."""

    room: dict[str, Any]
    heard: Model
    over: set[str] = field(default_factory=set)
    given_to: int = 0
    """Until when the time away is paid for."""
    turns: dict[str, Used] = field(default_factory=dict)
    given: int = 0
    hands: int = 0
    by_hand: Counter[str] = field(default_factory=Counter)
    turns_by_hand: Counter[str] = field(default_factory=Counter)
    protected: int = 0
    advised: Counter[str] = field(default_factory=Counter)

    def see(self, output: Output) -> None:
        if isinstance(output, SeatChanged):
            self._see_change(output)
        elif isinstance(output, DecisionMade) and output.rule == "grace-used-up":
            self._see_used_up(output)
        elif isinstance(output, DecisionMade) and output.action == "all_in":
            self.protected += 1
            if output.turn_id not in self.room["engine counts"]:
                assert self.protected <= self.room["all_in_protection"]["uses"]
        elif isinstance(output, SeatAdvice):
            self.advised[output.advice] += 1
            assert self.advised[output.advice] == 1

    def _see_change(self, one: SeatChanged) -> None:
        used = self.turns.setdefault(one.turn_id, Used(one.hand_id))
        if one.to == "buffer" and one.from_ in ("acting", "time_bank"):
            used.counts_from, used.ended = one.until, one.at
        elif one.to in ("disconnection_grace", "returned"):
            if used.counts_from is None:
                used.counts_from = used.ended = one.at
            if used.lost is None and self.room.get("grace_starts_at") == "disconnect":
                used.lost = self._lost(one.turn_id, one.at, used.ended)
            is_shorter = one.until is not None and one.until > one.at
            used.times_away += (
                one.to == "disconnection_grace" and one.from_ != one.to and is_shorter
            )
            most = self.room.get("grace_uses_per_turn")
            assert most is None or used.times_away <= most
        elif one.from_ in ("disconnection_grace", "returned"):
            assert used.counts_from is not None
            if used.lost is not None:
                self._close_from_loss(used, used.lost, used.counts_from, one.at)
            else:
                self._close(used, max(0, one.at - used.counts_from))

    def _close_from_loss(self, used: Used, lost: int, settled: int, at: int) -> None:
        """What a turn takes is from the loss on; words are waited for until that is settled."""
        turn = self._turn(next(name for name, one in self.turns.items() if one is used))
        start, left = max(lost, self.given_to), self._left(used.hand)
        assert at <= max(settled, lost + self.heard.room.grace(turn.event.data))
        assert left is None or at <= max(settled, start + left)
        self.given_to = max(self.given_to, at)
        taken = max(0, at - start)
        self._close(used, taken if left is None else min(taken, left))

    def _see_used_up(self, one: DecisionMade) -> None:
        """Where nothing was left at the turn end the time from the loss until then is gone."""
        left = self._left(one.hand_id)
        if left is None or self.room.get("grace_starts_at") != "disconnect":
            return
        if self.room.get("grace_uses_per_hand") is not None:
            return  # it may be for those that none was his
        lost = self._lost(one.turn_id, one.at, one.at)
        over = min(one.at, lost + self.heard.room.grace(self._turn(one.turn_id).event.data))
        taken = min(max(0, over - max(lost, self.given_to)), left)
        self.given_to = max(self.given_to, over)
        self.given += taken
        self.by_hand[one.hand_id] += taken

    def _turn(self, turn_id: str) -> Arrival:
        starts = [h for h in self.heard.history if h.event.type == "turn.started"]
        return next(h for h in starts if h.event.data["turn_id"] == turn_id)

    def _lost(self, turn_id: str, at: int, ended: int) -> int:
        """Return when he was lost, of whom that was known at an instant."""
        turn = self._turn(turn_id)
        known = [h for h in self.heard.history if h.n <= turn.n or h.at <= at]
        loss = presence.lost(self.heard, turn, known, ended)
        return turns.begins(self.heard, turn) if loss is None else loss.since

    def _left(self, hand: str) -> int | None:
        """Return the most that can be left of the budget; None where there is none."""
        if (budget := self.room.get("budget")) is None:
            return None
        full = seconds(budget["seconds"])
        if budget["per"] == "hand":
            return full - self.by_hand[hand]
        every, each = budget.get("refill_every_hands"), budget.get("refill_seconds")
        refilled = self.hands // every * (seconds(each) if each else full) if every else 0
        return full + refilled - self.given

    def _close(self, used: Used, beyond: int) -> None:
        if not beyond:
            return
        self.given += beyond
        self.by_hand[used.hand] += beyond
        self.turns_by_hand[used.hand] += 1
        most = self.room.get("grace_uses_per_hand")
        assert most is None or self.turns_by_hand[used.hand] <= most
        left = self._left(used.hand)
        assert left is None or left >= 0

    def begin(self, told: ModelEvent, at: int) -> None:
        """Take an event that is about to be told; a hand counts before the turn that it ends."""
        self.heard.hear(told, at)
        if told.type == "hand.ended" and told.data["hand_id"] not in self.over:
            self.over.add(told.data["hand_id"])
            begun = [h.time for h in self.heard.history if h.event.type == "turn.started"]
            self.hands += bool(begun) and min(told.stamp, at) > min(begun)

    def hear(self, told: ModelEvent) -> None:
        """Take what makes something whole again."""
        if told.type == "protection.reset":
            self.protected = 0
        elif told.type == "turn.acted" and told.data["by"] == "player":
            self.advised.clear()
        elif told.type == "table.closed":
            self.protected = self.given = 0
            self.by_hand.clear()
            self.turns_by_hand.clear()
            self.advised.clear()
        elif told.type == "seat.vacated":
            self.advised.clear()
            if (self.room.get("budget") or {}).get("per") == "session":
                self.given = 0


@example(  # hands that are forgotten by now are told again, and would earn it a second time
    course=[*BACK, *USED, ("hands", 1, 0, 1), ("again", 1, 0, 1), *BACK, *USED],
    room={
        "grace": [{"seconds": 10}],
        "grace_starts_at": "disconnect",
        "budget": {"seconds": 10, "per": "table", "refill_every_hands": 60},
        "buffer_seconds": 0,
    },
)
@given(course=LONG_COURSES, room=st.one_of(BUDGETED, FROM_LOSS))
def test_dropping_and_returning_never_gets_more_than_the_policy_says(
    course: Course, room: dict[str, Any]
) -> None:
    policies = policies_of(room)
    shard, now, script = Shard(policies), START, Script(room)
    ledger = Ledger({**room, "engine counts": set()}, Model(room=Room(room)))
    for step, (what, later, late, number) in enumerate(course):
        next_ = shard.deadlines.next()
        due = now if next_ is None else max(now, next_[0])
        now = due if isinstance(later, str) else now + seconds(later)
        for output in shard.fire(now):
            ledger.see(output)
        if what == "restart":
            shard = restored(shard)
        if what in ("pause", "resume", "extend", "restart"):
            continue
        for number_, told in enumerate(script.all_told(what, now - seconds(late), number)):
            if "protection_left" in told.data:
                ledger.room["engine counts"].add(told.data["turn_id"])
            ledger.begin(told, now)
            for output in tell(shard, replace(told, id=f"e{step}-{number_}"), now).outputs:
                ledger.see(output)
            ledger.hear(told)
    for output in shard.fire(FOR_EVER):
        ledger.see(output)
