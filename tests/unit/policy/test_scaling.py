"""Time scaling of policies."""

from actors import policy as policies
from actors.policy.scaling import scale_policies
from actors.policy.scenarios import START, encode_event
from actors.shard.shard import Shard
from statecharts.base.time import SECOND
from statecharts.messages.events import decode
from statecharts.policies.fields import MIN_SECONDS
from statecharts.policies.policy import Policy

TEMPLATE = """
name: house
grace: [{pot_below_big_blinds: 5, seconds: 6X}, {turn_time_factor: 2}]
buffer_seconds: 2X
disconnect_report_seconds: 4X
consecutive_grace_seconds: [6X, 3X, 0]
max_seconds_after_return: 5X
budget: {seconds: 9X, per: table, refill_every_hands: 10, refill_seconds: 1X}
advice: [{advise: sit_out, after_hands: 20, at_most_seconds: 8X}]
"""


def test_only_durations_are_scaled() -> None:
    slow, fast = (policies.parse(TEMPLATE.replace("X", zero), "") for zero in ("0", ""))
    scaled = scale_policies(policies.with_default(slow), 10)
    assert scaled.default.model_dump() == fast.model_dump()
    assert scaled.by_name["adda52"].disconnect_report_seconds == 0.3


def test_stop_for_a_player_who_is_cut_off_is_scaled() -> None:
    shard = Shard(scale_policies(policies.load_bundled(), 15))
    for name, data in ("turn.started", {}), ("player.disconnected", {"reason": "server-restart"}):
        shard.apply(decode(encode_event(name, START, name, data)), START)
    assert shard.deadlines.next() == (START + 21 * SECOND, ("t1", 1))


def test_durations_are_recognisable_by_name() -> None:
    schema = Policy.model_json_schema()
    for section in (schema, *schema["$defs"].values()):
        for key, definition in section["properties"].items():
            assert ("seconds" in key) == (str(MIN_SECONDS) in str(definition)), key


def test_a_duration_never_becomes_zero() -> None:
    policy = policies.parse("name: house\ngrace: [{seconds: 0.1}]", "")
    scaled = scale_policies(policies.with_default(policy), 1000)
    assert scaled.default.grace[0].seconds == MIN_SECONDS
