"""Every story can be printed, and none contradicts the ledger of a room that crashes."""

import json
import re
from collections import Counter
from copy import deepcopy
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from hypothesis import example, given
from hypothesis import strategies as st

from actors.archive.queries import TurnFilter
from actors.archive.records import MALFORMED
from actors.archive.report import build_report
from actors.archive.verification import verify
from actors.explain.faults import Fault
from actors.explain.formatting import format_loss
from statecharts.base.time import SECOND
from statecharts.messages.outputs import DecisionMade
from tests.property.turns import Script, Table
from tests.support.audit import archived
from tests.support.holds import held_turn
from tests.support.recorded import RecordedShard
from tests.support.stories import (
    combine,
    describe_record,
    find_losses,
    find_turns,
    format_turn,
    merge,
    read_story,
    summarize_record,
)
from tests.support.timelines import POLICIES, SESSION, START, ShardDriver, TimedEvent

# -- Any record that can be read can be printed

VALUES = [None, True, -1, 0, 2**62, 1e18, "", "x", "-", "1970-01-01T00:00:00Z", [], ["x"], {}]


@cache
def list_records():
    scripts = [
        Script([(5000, "drop"), (25_000, "connect"), (900, "outage")], time_bank=8000),
        Script([(2000, "pause"), (5000, "crash")], "other", policy="both"),
        Script([], late_disconnect=True, is_discard=True),
        Script([(5000, "drop")], "engine", is_shadow=True),
        Script([(9000, "fallback_in_outage")], starts_late=True),
    ]
    drivers = [held_turn(), *(Table(script, "t1").driver for script in scripts)]
    records = [merge(combine(driver.records), driver.late_reports) for driver in drivers]
    room = Room()
    room.play([Move("call", "before saving"), Move("timeout", None)])
    room.start("uncovered", {"format": "tournament", "to_call": 0})
    room.send("table.paused", {}, "t1")
    room.send("turn.acted", {"hand_id": "h0", "turn_id": "uncovered", "by": "fallback"})
    return json.loads(json.dumps(records + room.driver.records))


def list_places(value):
    if isinstance(value, dict | list):
        for key in list(value) if isinstance(value, dict) else range(len(value)):
            yield value, key
            yield from list_places(value[key])


def damage(record, random):
    """Delete a value, or replace it with an odd one or with its namesake from another record."""
    container, key = random.choice(list(list_places(record["data"])))
    donor = random.choice(list_records())["data"]
    namesakes = [other[name] for other, name in list_places(donor) if name == key]
    kind = random.random()
    if kind < 0.25:
        del container[key]
    else:
        container[key] = deepcopy(random.choice(namesakes if kind < 0.7 and namesakes else VALUES))


@given(st.integers())
def test_every_story_can_be_printed(seed):
    random = Random(seed)
    for original in list_records():
        record = deepcopy(original)
        for _ in range(random.randint(1, 3)):
            damage(record, random)
        try:
            story = read_story(record["data"])
        except MALFORMED:
            continue
        assert list(format_turn(record, verbose=True))
        assert format_loss(story, story.fault or Fault("outage", is_certain=False))
        assert json.dumps(summarize_record(record))
        assert json.dumps(describe_record(record["data"]))


# -- A room with a ledger


@dataclass(frozen=True)
class Move:
    """How a turn ends, and whether the engine crashes meanwhile."""

    kind: str
    crash: str | None
    is_free_check: bool = False
    """Whether there is nothing to call. A replay keeps the situation of its turn."""
    is_same_engine: bool = False
    """Whether only the save fails, so that the same engine opens the table again."""
    is_long_crash: bool = False
    """Whether the engine is down for so long that the service decides the open turn."""


MOVES = st.builds(
    Move,
    st.sampled_from(["call", "slow call", "timeout", "other action", "hand ends", "fallback"]),
    st.sampled_from([None, None, "before acting", "before saving", "after saving"]),
    st.booleans(),
    st.booleans(),
    st.booleans(),
)


@dataclass
class Room:
    """One seat, played by an engine that saves each action after it has reported it."""

    driver: ShardDriver = field(
        default_factory=lambda: ShardDriver(RecordedShard(POLICIES, all_turns=False))
    )
    now: float = 0
    engine: int = 0
    opening: int = 1
    interrupted: set = field(default_factory=set)
    """The turns that were started again because the engine had failed before any action."""
    saved: dict = field(default_factory=dict)
    """The ledger: by turn, who chose the action that stood, and its name."""
    undone: dict = field(default_factory=dict)
    """The same for the turns that were started again."""
    lost_clicks: set = field(default_factory=set)
    """The turns that were started again although the player had acted."""
    differs: dict = field(default_factory=dict)
    """By turn, whether it ended with another action than the player would have chosen."""

    @property
    def deprived(self):
        return {turn_id for turn_id in self.lost_clicks if self.differs[turn_id]}

    def send(self, name, data, subject="t1/4"):
        source = f"/engines/{self.engine}"
        self.driver.send(TimedEvent(name, self.now, data, source=source, subject=subject))

    def start(self, turn_id, situation):
        self.now += 1
        fields = {"hand_id": "h0", "turn_id": turn_id, "player_id": "p9", "format": "cash"}
        amounts = {"contributed": 50, "pots": [450], "big_blind": 100}
        times = {"turn_seconds": 20, "time_bank_seconds": 5}
        self.send(
            "turn.started", {**fields, **amounts, **times, **situation, "opened_us": self.opening}
        )

    def play(self, moves, *, stays_open=False):
        """Play the moves, and then one more turn, which ends with a call or stays open."""
        self.driver.send(TimedEvent("player.connected", 0, SESSION, source="/gw"))
        situation = None
        hand = 0
        has_lost_click = False
        for number, move in enumerate([*moves, Move("call", None)]):
            turn_id = f"u{number}"
            to_call = 0 if move.is_free_check else 100
            situation = situation or {"hand_id": f"h{hand}", "street": turn_id, "to_call": to_call}
            self.start(turn_id, situation)
            if stays_open and number == len(moves):
                return
            if has_lost_click:
                self.lost_clicks.add(turn_id)
            if self.undone.get(f"u{number - 1}") == (None, None):
                self.interrupted.add(turn_id)
            by, action = self.end(turn_id, situation, move)
            self.differs[turn_id] = by != "player" and (situation["to_call"] or action == "sit_out")
            if move.crash in ("before acting", "before saving"):
                self.undone[turn_id] = by, action
                # Without steps, the records lose a click at an automatic action other than a fold.
                has_lost_click = by == "player" or (has_lost_click and action in (None, "fold"))
            else:
                self.saved[turn_id] = by, action
                situation = None
                has_lost_click = False
                if action in ("fold", None):
                    hand += 1
            if move.crash:
                self.opening += 1
                if not (move.is_same_engine and move.crash == "before saving"):
                    self.engine += 1
                self.driver.fail_over()
            if move.crash == "before acting":
                self.send("turn.cancelled", {"turn_id": turn_id})

    def end(self, turn_id, situation, move):
        """Play a turn to its end, and return who chose which action."""
        if move.crash == "before acting":
            self.now += 40 if move.is_long_crash else 2
            return None, None
        by = "player"
        action = "call" if situation["to_call"] else "check"
        self.now += {"call": 3, "slow call": 22}.get(move.kind, 28.1)
        if not move.kind.endswith("call"):
            self.driver.advance_to(self.now)
            decision = [each for each in self.driver.outputs if isinstance(each, DecisionMade)][-1]
            by = "fallback" if move.kind == "fallback" else "decision"
            action = "sit_out" if move.kind == "other action" else decision.action.value
        ids = {"hand_id": situation["hand_id"], "turn_id": turn_id}
        if move.kind == "hand ends" and move.crash != "before saving":
            self.send("hand.ended", {"hand_id": situation["hand_id"]}, "t1")
            return None, None
        self.send("turn.acted", {**ids, "by": by, "action": action})
        return by, action


def check_reply(room, turn_id, page):
    reply = page["reply"] or ""
    by, action = room.saved.get(turn_id, (None, None))
    assert (page["ending"]["how"] == "played_again") == (turn_id in room.undone)
    assert ("The turn was played again" in reply) == (turn_id in room.undone)
    assert ("your hand was folded" in reply) == ((by, action) == ("decision", "fold"))
    assert ("you checked automatically" in reply) == ((by, action) == ("decision", "check"))
    if turn_id in room.saved:
        assert ("cost you your action" in reply) == (turn_id in room.deprived)
    assert not re.search(r"used|charged", reply)  # The ledger may have charged less time bank.
    # Timeouts that were undone have cost nothing, unless the turn after them timed out too.
    number = int(turn_id[1:]) + 1
    while room.undone.get(f"u{number}", (None, None))[0] in ("decision", "fallback"):
        number += 1
    next_by, _ = (room.saved | room.undone).get(f"u{number}", (None, None))
    is_harmless = turn_id in room.undone and next_by in (None, "player")
    if turn_id in room.lost_clicks and not is_harmless:
        assert "did not act in time" not in " ".join(page["explanation"])
    if by == "player" and reply:
        assert f"The game applied your action ({action})" in reply


@given(st.lists(MOVES, min_size=3, max_size=10), st.booleans())
@example(moves=[Move("call", "before saving"), Move("timeout", "before saving")], stays_open=False)
@example(
    moves=[Move("call", "before saving"), Move("timeout", "before saving"), Move("timeout", None)],
    stays_open=False,
)
@example(
    moves=[Move("call", "before saving"), *[Move("timeout", "before saving")] * 2], stays_open=False
)
def test_no_reply_contradicts_the_ledger(moves, stays_open):
    room = Room()
    room.play(moves, stays_open=stays_open)
    with (
        TemporaryDirectory() as directory,
        archived(Path(directory, "archive.db"), room.driver) as db,
    ):
        records = find_turns(db, TurnFilter(), 100).turns
        losses = find_losses(db, TurnFilter(since=START, until=START + 999 * SECOND), 100).turns
        report = build_report(db)
        verify(db)

    pages = {record["data"]["turn_id"]: describe_record(record["data"]) for record in records}
    assert room.undone.keys() <= pages.keys()
    for turn_id, page in pages.items():
        check_reply(room, turn_id, page)

    rows = [summarize_record(record) for record in records]
    listed = Counter(row["ending"]["action"] for row in rows if row["ending"]["rule"])
    ledger = Counter(action for by, action in room.saved.values() if by == "decision")
    del ledger["sit_out"]
    assert {row["action"]: row["count"] for row in report.actions} == listed == ledger
    assert report.fallbacks == sum(row["ending"]["how"] == "fallback" for row in rows)
    assert (report.turns, report.disconnects) == (len(rows), 0)
    assert [row["time"] for row in rows] == sorted((row["time"] for row in rows), reverse=True)

    lost = {record["data"]["turn_id"] for record in losses}
    assert lost == {row["turn_id"] for row in rows if row["fault"]}
    timeouts = {turn_id for turn_id, (by, _) in room.saved.items() if by != "player"}
    assert (room.lost_clicks | room.interrupted) & timeouts <= lost <= timeouts
    for row in rows:
        if row["fault"]:
            is_certain = row["turn_id"] in room.deprived
            assert (row["certainty"] == "certain") == is_certain
            assert ("fault" in pages[row["turn_id"]]["reply"]) == is_certain
