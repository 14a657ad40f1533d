"""Timestamps, amounts, routing keys and policy loading."""

from pathlib import Path

import pytest

from actors import policy as policies
from actors.broker.slots import is_routed_correctly, routing_key, slot_of
from actors.policy import PolicyError
from statecharts.base import money
from statecharts.base.time import SECOND, Instant, Reading, from_rfc3339, to_rfc3339
from statecharts.model.clock import TurnClock
from statecharts.policies.policy import Policy


@pytest.mark.parametrize(
    "timestamp",
    [
        "2026-03-01T20:15:00.250Z",
        "2026-03-01t20:15:00.25z",
        "2026-03-01T21:15:00.250+01:00",
        "2026-03-01T20:15:00.2500009Z",
        "2026-03-01T19:45:00.250-00:30",
    ],
)
def test_equivalent_timestamps(timestamp: str) -> None:
    assert to_rfc3339(from_rfc3339(timestamp)) == "2026-03-01T20:15:00.250000Z"


@pytest.mark.parametrize(
    "timestamp",
    [
        "2026-03-01T20:15:00",
        "2026-03-01 20:15:00Z",
        "2026-02-30T20:15:00Z",
        "2026-03-01T25:15:00Z",
        "1969-12-31T23:59:59Z",
        "9999-12-31T23:59:59Z",
        "0001-01-01T00:00:00+23:59",
        "20260301T201500Z",
        "2026-03-01T20:15:00.Z",
        "\uff12026-03-01T20:15:00Z",  # a full-width digit
        "",
    ],
)
def test_invalid_timestamps(timestamp: str) -> None:
    with pytest.raises(ValueError, match=r"."):
        from_rfc3339(timestamp)


@pytest.mark.parametrize("pot", [10, 210, 230, 500])  # As floats, 2.1 is larger and 2.3 smaller.
@pytest.mark.parametrize(
    ("key", "seconds"), [("pot_below_big_blinds", [1, 2, 2]), ("pot_at_most_big_blinds", [1, 1, 2])]
)
def test_pot_limit_of_a_grace_tier_is_exact(pot: int, key: str, seconds: list[int]) -> None:
    tiers = [{key: pot / 100, "seconds": 1}, {"seconds": 2}]
    policy = Policy.model_validate({"name": "x", "grace": tiers})
    assert [policy.grace_period(pot + offset, 100, 0) / SECOND for offset in (-1, 0, 1)] == seconds


@pytest.mark.parametrize("amount", [True, None, 0.5, -7, "-1", ".", "1e", " 1", "٣", ""])
def test_invalid_amounts(amount: object) -> None:
    with pytest.raises(ValueError, match=r"must"):
        money.validate_amount(amount)


@pytest.mark.parametrize("amount", [10**38, "1" * 39, "0." + "1" * 39])
def test_amounts_over_38_digits_are_rejected(amount: object) -> None:
    with pytest.raises(ValueError, match="38"):
        money.validate_amount(amount)


@pytest.mark.parametrize("amount", [10**38 - 1, "0" * 40 + "1" * 38, "0." + "0" * 30 + "1" * 17])
def test_amounts_up_to_38_digits_are_accepted(amount: object) -> None:
    assert money.validate_amount(amount) == amount


def test_table_routing() -> None:
    assert (slot_of("table-7"), slot_of("t1")) == (4, 55)
    assert routing_key("t1") == "55"
    assert is_routed_correctly(routing_key("t1"), "t1")
    assert is_routed_correctly("all", "")
    assert not is_routed_correctly("all", "t1")
    assert not is_routed_correctly("55", "")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("[1]", "mapping"),
        ("name: x", "grace"),
        ("{name: x, grace: [{seconds: 15}], colour: red}", "colour"),
        ("{name: x, grace: [{seconds: soon}]}", "grace[0].seconds"),
        ("{name: x, grace: [{seconds: -1}]}", "grace[0].seconds"),
        ("{name: x, grace: [{seconds: 1}, {seconds: 2}]}", "pot_below_big_blinds"),
        (
            (
                "{name: x, grace: [{seconds: 1, pot_below_big_blinds: 5}, {seconds: 3, "
                "pot_below_big_blinds: 4}, {seconds: 3}]}"
            ),
            "must be greater",
        ),
        (
            "{name: x, grace: [{seconds: 1}], disconnected_before_turn: maybe}",
            "disconnected_before_turn",
        ),
        ("{name: x, grace: [{seconds: 1}], buffer_seconds: .nan}", "buffer_seconds"),
        ("a: [", "invalid YAML"),
    ],
)
def test_policy_errors_name_file_and_key(tmp_path: Path, text: str, expected: str) -> None:
    file = tmp_path / "house.yaml"
    file.write_text(text)
    with pytest.raises(PolicyError, match=r"house\.yaml") as error:
        policies.find(str(file))
    assert expected in str(error.value)


def test_unknown_policy_lists_available_names() -> None:
    with pytest.raises(PolicyError, match="adda52"):
        policies.find("nobody")


def test_policy_digest_depends_on_rules_not_source() -> None:
    policy = policies.load_bundled().default
    keys = policy.model_dump()
    slower = Policy.model_validate({**keys, "buffer_seconds": 4.0})
    same = Policy.model_validate({**keys, "source": "elsewhere"})
    assert same.digest == policy.digest != slower.digest


@pytest.mark.parametrize(
    "template",
    [
        "NL {}", "pl_{}", "FL{}", "{} (NL)", "{}PL", "No-Limit {}", "potLimit{}", "Limit {}",
        "{}_FIXED_LIMIT", "Spread Limit {}", "{}, Cap Limit", "Cap NL {}", "{} Hi/Lo Pot Limit",
        "{} PL Hi-Lo",
    ],
)  # fmt: skip
def test_variant_is_recognized_with_any_betting_structure(template: str) -> None:
    policy = Policy(name="house", grace=())
    games = ("Crazy Pineapple", "CrazyPineapple", "Pineapple", "Lazy Pineapple", "")
    reasons = [policy.uncovered_reason("cash", "discard", template.format(game)) for game in games]
    assert reasons == [None, None, "variant", "variant", "variant"]


def test_instants_and_readings_are_distinct_types() -> None:
    """The type checker runs this test: it reports an `ignore` comment that is not needed."""
    instant, reading = Instant(100) + 5, Reading(5) + 1
    assert reading < instant  # type: ignore[operator]
    assert TurnClock(instant).instant(instant) == 210  # type: ignore[arg-type]
    assert TurnClock(instant).reading(instant + 6) == reading
