"""The list of losses has every victim of an incident, and calls no bystander's loss certain."""

import re
from dataclasses import dataclass, field

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from tests.property.test_explanations import check_certainty
from tests.support.holds import add_spare_gateway
from tests.support.stories import combine, describe_record, merge, read_story, summarize_record
from tests.support.timelines import NEW_SESSION, SESSION, TURN, ShardDriver, TimedEvent

CAUSES = {
    "crash": {"gateway-silent", "gateway-reset", "no-gateway"},
    "stop": {"gateway-reset", "no-gateway"},
    "lose_proxy": {"no-gateway"},
    "block_broker": {"outage"},
    "hand_over": {"outage"},
}
"""Each failure, which is a method of `Room`, and the causes that the list may give for it."""


@dataclass
class Room:
    """One player, who never acts and never opens a second socket. Times are in seconds."""

    session: dict | None = None
    driver: ShardDriver = field(default_factory=ShardDriver)

    def play(self, moves):
        """Make moves in the order of their times, and return the turn's record."""
        for time, move in sorted(moves):
            getattr(self, move)(time)
        applied = {"hand_id": TURN["hand_id"], "turn_id": TURN["turn_id"], "by": "decision"}
        self.send("turn.acted", 200, applied, "/engine")
        return merge(combine(self.driver.records), self.driver.late_reports)

    def send(self, name, time, data, source="/gw"):
        subject = "" if name.startswith("gateway") else "t1/4"
        self.driver.send(TimedEvent(name, time, data, source=source, subject=subject))

    def beat(self, time, ttl=600, source="/gw", **counts):
        self.send("gateway.heartbeat", time, {"ttl_seconds": ttl, **counts}, source)

    def join(self, time):
        self.session = SESSION
        self.beat(time)
        self.send("player.connected", time, SESSION)

    def close_app(self, time):
        self.send("player.disconnected", time, self.session)
        self.session = None

    def start_turn(self, time):
        self.send("turn.started", time, TURN, "/engine")

    def start_other_gateway(self, time):
        self.beat(time, source="/other")

    def crash(self, time):
        self.beat(time, ttl=2.5)

    def stop(self, time):
        self.beat(time)
        self.send("gateway.reset", time + 0.5, {"gateway": "/gw"})

    def lose_proxy(self, time):
        if self.session:  # The gateway sees no difference.
            self.close_app(time)
        self.beat(time + 0.5, players=0, lost=2)

    def hand_over(self, time):
        self.beat(time)
        self.driver.fail_over().outage(time, time + 4, detected=time + 4)

    def block_broker(self, time):
        """Interrupt the gateway too, which then resets itself and reports its sockets again."""
        self.hand_over(time)
        self.send("gateway.reset", time + 4, {"gateway": "/gw"})
        self.beat(time + 4)
        if self.session:
            self.session = NEW_SESSION
            self.send("player.connected", time + 4, NEW_SESSION)


@pytest.mark.parametrize("failure", CAUSES)
@given(
    failed_at=st.sampled_from([-320, -100, -10, 1, 5, 12]),
    away_for=st.sampled_from([None, None, 3, 8, 60]),
    is_only_gateway=st.booleans(),
)
def test_verdict_follows_what_happened(failure, failed_at, away_for, is_only_gateway):
    is_outage = failure in ("block_broker", "hand_over")
    assume(failed_at > 0 or not is_outage)  # A turn's record has no earlier outage.
    room = Room()
    if not is_only_gateway:
        add_spare_gateway(room.driver.shard)
    moves = [(failed_at - 70, "join"), (failed_at, failure), (0, "start_turn")]
    moves.append((60, "start_other_gateway"))
    if away_for:
        moves.append((failed_at - away_for, "close_app"))
    record = room.play(moves)

    # A handover costs a connected player nothing, and a proxy's victim may as well have dropped.
    is_victim = not away_for and failure not in ("hand_over", "lose_proxy")
    is_held = is_only_gateway and not is_outage
    may_have_returned = away_for and failed_at > 0 and failure != "lose_proxy"
    certainty = summarize_record(record)["certainty"]
    assert (certainty == "certain") == is_victim
    if is_held or may_have_returned:
        assert certainty is not None
    if certainty:
        cause = read_story(record["data"]).loss.cause
        # The reset of a gateway whose last player has gone looks like its shutdown.
        assert cause in CAUSES[failure] or (cause == "no-gateway" and is_only_gateway and away_for)

    check_certainty(record)
    page = describe_record(record["data"])
    text = " ".join([*page["explanation"], page["reply"]])
    if failure not in ("crash", "stop"):
        assert not re.search("a gateway |was cut off|reconnected|interrupted", text)
    if not away_for and failure != "lose_proxy":
        assert "You were disconnected" not in text
