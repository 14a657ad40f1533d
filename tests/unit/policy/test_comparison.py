"""Replaying recorded events under two policies, and `seatwarden policy compare`.

The buffer is a short wait for delayed events before the grace period.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner, Result

from actors import policy as policies
from actors.policy import simulate
from actors.policy.comparison import Comparison, compare
from actors.policy.replay import OutcomeKind, RecordingError, read_recording, replay
from actors.shard.shard import Shard
from statecharts.base.time import SECOND, from_rfc3339, from_seconds, to_rfc3339
from statecharts.messages.outputs import DecisionMade
from statecharts.policies.policy import Policy
from tests.support.cli import app
from tests.support.recordings import demo_recording

POLICIES = policies.load_bundled().by_name
START = from_rfc3339("2026-03-01T20:00:00Z")
LONGER = Policy.model_validate({"name": "longer", "grace": [{"seconds": 60}]})

EventSpec = tuple[float, str, dict[str, Any]]


def encode_events(*events: EventSpec) -> Iterator[bytes]:
    """Yield a recording. Events default to turn h1-1 at seat 1."""
    hand = {"hand_id": "h1"}
    turn = {**hand, "turn_id": "h1-1"}
    session = {"player_id": "p1", "session_id": "s1"}
    defaults: dict[str, dict[str, Any]] = {
        "turn.started": {
            **turn, "player_id": "p1", "turn_seconds": 20, "format": "cash", "policy": "yesterday",
            "to_call": 100, "contributed": 50, "pots": [450], "big_blind": 100,
        },
        "turn.acted": turn,
        "hand.ended": hand,
        "player.connected": session,
        "player.disconnected": session,
        "seat.vacated": {"player_id": "p1"},
        "gateway.reset": {},
    }  # fmt: skip
    for number, (at, name, overrides) in enumerate(events):
        data = dict(overrides)
        seat, source = data.pop("seat", 1), data.pop("source", "/engine")
        event = {
            "specversion": "1.0",
            "id": str(number),
            "source": "/gateway" if name.startswith("player") else source,
            "type": f"seatwarden.{name}.v1",
            "time": to_rfc3339(START + from_seconds(at)),
            "subject": "t1" if name == "hand.ended" else f"t1/{seat}",
            "data": {**defaults[name], **data},
        }
        yield json.dumps(event).encode()


def run_comparison(
    events: Sequence[EventSpec], a: str | Policy, b: str | Policy, acts_after: float = 3
) -> Comparison:
    recorded, after = read_recording(encode_events(*events), "events"), from_seconds(acts_after)
    policy_a, policy_b = [POLICIES[item] if isinstance(item, str) else item for item in (a, b)]
    return compare(recorded, policy_a, policy_b, after)


def endings(comparison: Comparison, turn: str = "h1-1") -> list[tuple[str, float]]:
    """Return a turn's outcome and end time in seconds under each policy."""
    [pair] = [item for item in comparison.turns if item.turn.key == ("t1", turn)]
    return [(str(outcome), (at - START) / SECOND) for outcome, at in (pair.a, pair.b)]


# A disconnect at 5 s in a pot of 4.5 big blinds: adda52 folds at 20 + 3 + 15 = 38 s.
FOLDED: list[EventSpec] = [
    (0, "player.connected", {}),
    (0, "turn.started", {}),
    (5, "player.disconnected", {}),
    (38.5, "turn.acted", {"by": "decision", "action": "fold"}),
]


def test_original_policy_reproduces_the_decision() -> None:
    a, b = endings(run_comparison(FOLDED, "adda52", "adda52"))
    assert a == b == ("fold, grace-expired", 38)


def test_applied_decision_does_not_end_a_longer_grace_period() -> None:
    comparison = run_comparison(FOLDED, "adda52", "sportsbook")  # 30 s from the end of the turn
    assert endings(comparison) == [("fold, grace-expired", 38), ("fold, grace-expired", 50)]
    assert comparison.changes() == []
    assert comparison.retimed() == [12 * SECOND]
    assert comparison.waiting_per_hand() == {
        "a": [18 * SECOND],
        "b": [30 * SECOND],
        "added": [12 * SECOND],
    }


@pytest.mark.parametrize(
    "progress",
    [
        (40, "hand.ended", {}),
        (40, "turn.started", {"hand_id": "h2", "turn_id": "h2-1"}),
        (38.5, "turn.acted", {"by": "engine"}),
    ],
)
def test_game_progress_does_not_end_a_longer_grace_period(progress: EventSpec) -> None:
    comparison = run_comparison([*FOLDED[:3], progress], "adda52", "sportsbook")
    assert endings(comparison) == [("fold, grace-expired", 38), ("fold, grace-expired", 50)]


def test_player_who_reconnects_in_the_longer_grace_period_acts() -> None:
    events = [*FOLDED, (40, "hand.ended", {}), (45, "player.connected", {"session_id": "s2"})]
    comparison = run_comparison(events, "adda52", "sportsbook")
    assert endings(comparison) == [("fold, grace-expired", 38), ("player acted", 48)]
    [[changed]] = comparison.changes()
    assert (changed.delay, changed.causes) == (10 * SECOND, ("Grace period",))


def test_action_exactly_at_the_deadline_counts() -> None:
    events = [*FOLDED, (45, "player.connected", {"session_id": "s2"})]
    assert endings(run_comparison(events, "adda52", "sportsbook", 5))[1] == ("player acted", 50)
    assert endings(run_comparison(events, "adda52", "sportsbook", 5.001))[1] == (
        "fold, turn-timeout",
        50,
    )


def test_second_disconnect_cancels_the_assumed_action() -> None:
    reconnect = (45, "player.connected", {"session_id": "s2"})
    disconnect = (47, "player.disconnected", {"session_id": "s2"})
    assert endings(run_comparison([*FOLDED, reconnect, disconnect], "adda52", "sportsbook"))[1] == (
        "fold, grace-expired", 50,
    )  # fmt: skip


def test_player_who_had_time_to_act_is_not_assumed_to_act() -> None:
    events = [*FOLDED[:3], (30, "player.connected", {"session_id": "s2"}), FOLDED[3]]
    assert endings(run_comparison(events, "adda52", "sportsbook")) == [
        ("fold, turn-timeout", 38),
        ("fold, turn-timeout", 50),
    ]


def test_player_who_reconnects_just_before_the_decision_acts() -> None:
    events = [*FOLDED[:3], (37, "player.connected", {"session_id": "s2"}), FOLDED[3]]
    assert endings(run_comparison(events, "adda52", "sportsbook"))[1] == ("player acted", 40)


def test_detached_turn_receives_gateway_resets() -> None:
    events: list[EventSpec] = [
        *FOLDED,
        (45, "player.connected", {"session_id": "s2"}),
        (46, "gateway.reset", {"gateway": "/gateway"}),
    ]
    assert endings(run_comparison(events, "adda52", "sportsbook"))[1] == ("fold, grace-expired", 50)


def test_recorded_action_counts_only_before_the_decision() -> None:
    events: list[EventSpec] = [
        *FOLDED[:3],
        (40, "player.connected", {"session_id": "s2"}),
        (44, "turn.acted", {"by": "player", "action": "call"}),
    ]
    assert endings(run_comparison(events, "adda52", "sportsbook")) == [
        ("fold, grace-expired", 38),
        ("player acted", 44),
    ]
    assert endings(run_comparison(events, "sportsbook", "adda52")) == [
        ("player acted", 44),
        ("fold, grace-expired", 38),
    ]


def test_open_turn_finishes_after_the_recording_ends() -> None:
    assert endings(run_comparison(FOLDED[:3], "adda52", LONGER)) == [
        ("fold, grace-expired", 38),
        ("fold, grace-expired", 83),
    ]


def test_vacating_the_seat_cancels_the_turn() -> None:
    events: list[EventSpec] = [*FOLDED[:3], (10, "seat.vacated", {})]
    assert (
        endings(run_comparison(events, "adda52", "sportsbook"))
        == [("cancelled (seat.vacated)", 10)] * 2
    )


def test_connected_timeout_can_be_left_to_the_engine() -> None:
    lenient = Policy.model_validate(
        {"name": "lenient", "grace": [{"seconds": 15}], "on_connected_timeout": "engine"}
    )
    events: list[EventSpec] = [*FOLDED[:2], (60, "turn.acted", {"by": "engine"})]
    comparison = run_comparison(events, "adda52", lenient)
    assert endings(comparison) == [("fold, turn-timeout", 23), ("left to the engine", 23)]


def test_waiting_counts_only_turns_covered_by_both_policies() -> None:
    tournament: list[EventSpec] = [
        *FOLDED,
        (60, "turn.started", {"turn_id": "h1-2", "format": "tournament"}),
    ]
    for names in (("adda52", "relax"), ("relax", "adda52")):  # relax covers both
        comparison = run_comparison(tournament, *names)
        assert ("not covered (format)", 60) in endings(comparison, "h1-2")
        waited = comparison.waiting_per_hand()
        expected = {"adda52": [18 * SECOND], "relax": [20 * SECOND]}
        assert [waited["a"], waited["b"]] == [expected[name] for name in names]


def test_duplicate_and_rejected_starts_are_not_turns() -> None:
    no_chips: EventSpec = (6, "turn.started", {"turn_id": "h1-2", "seat": 2, "stack": 0})
    comparison = run_comparison([*FOLDED[:2], *FOLDED[1:3], no_chips, FOLDED[3]], "adda52", "relax")
    assert [item.turn.key for item in comparison.turns] == [("t1", "h1-1")]
    assert [line for line, _ in comparison.rejected] == [5]


def test_format_can_be_overridden() -> None:
    recorded = read_recording(encode_events(*FOLDED), "events", "tournament")
    assert {
        item.event.data.model_dump()["format"]
        for item in recorded
        if item.event.name == "turn.started"
    } == {"tournament"}


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        (b"nonsense", "events:2: malformed: not JSON"),
        (b'{"specversion": "1.0", "id": "1", "source": "/e", "type": "x"}', "2: unknown-type"),
        (b"", "events: no turn.started"),
    ],
)
def test_invalid_recording_is_rejected(line: bytes, reason: str) -> None:
    with pytest.raises(RecordingError, match=reason):
        read_recording([b"", line], "events")


def test_change_that_needs_two_differences_has_both_as_causes() -> None:
    # Neither 10 s more grace nor 10 s more buffer alone lasts until the reconnect at 50 s.
    a = Policy.model_validate({"name": "a", "grace": [{"seconds": 15}]})
    b = Policy.model_validate(
        {"name": "b", "grace": [{"seconds": 25}], "buffer_seconds": 13, "free_check": "never"}
    )
    [turn] = run_comparison(
        [*FOLDED, (50, "player.connected", {"session_id": "s2"})], a, b, 0
    ).turns
    assert turn.causes == ("Grace period", "Buffer")


def test_replay_of_the_demo_agrees_with_simulate() -> None:
    events = demo_recording().splitlines()
    result = replay(read_recording(events, "demo"), POLICIES["adda52"], 5 * SECOND)
    replayed = {
        key: (outcome.action, outcome.rule, at)
        for key, (outcome, at) in result.endings.items()
        if outcome.kind is OutcomeKind.DECIDED
    }
    assert len(replayed) > 20
    assert replayed == {
        (output.table_id, output.turn_id): (output.action, output.rule, output.at)
        for output in simulate.run_outputs(events, Shard(policies.load_bundled()))
        if isinstance(output, DecisionMade)
    }


@pytest.mark.parametrize("name", POLICIES)
def test_every_demo_turn_ends_under_every_policy(name: str) -> None:
    recording = read_recording(
        demo_recording().splitlines(), "demo", POLICIES[name].covers_formats[0]
    )
    result = replay(recording, POLICIES[name], 5 * SECOND)
    assert result.endings.keys() == result.turns.keys()


def invoke(*arguments: str, stdin: bytes = b"") -> Result:
    command = ["policy", "compare", *arguments]
    return CliRunner().invoke(app, command, input=stdin, catch_exceptions=False)


def test_json_report_of_the_demo_is_consistent(tmp_path: Path) -> None:
    file = tmp_path / "demo.jsonl"
    file.write_bytes(demo_recording())
    report = json.loads(invoke("adda52", "sportsbook", "--events", str(file), "--json").stdout)
    for side in "ab":
        assert sum(outcome[side] for outcome in report["outcomes"]) == report["turns"]
    changed = [turn for change in report["changes"] for turn in change["turns"]]
    assert len(changed) == report["changed"] > 0
    assert all(turn["causes"] for turn in changed)
    means = {name: waits["mean"] for name, waits in report["waiting_seconds_per_hand"].items()}
    assert means["added"] == pytest.approx(means["b"] - means["a"], abs=0.002)


@pytest.mark.parametrize(
    ("arguments", "expected", "examples"),
    [
        (["sportsbook"], "fold, grace-expired -> player acted", 1),
        (["sportsbook", "--examples", "0"], "1 of 1", 0),
        (["sportsbook", "--acts-after", "6"], "-> fold, turn-timeout", 1),
        (["adda52"], "0 of 1", 0),
        (["adda52", "--format", "tournament"], "--format", 0),
    ],
)
def test_text_report(arguments: list[str], expected: str, examples: int) -> None:
    stdin = b"\n".join(encode_events(*FOLDED, (45, "player.connected", {"session_id": "s2"})))
    result = invoke("adda52", *arguments, "--events", "-", stdin=stdin)
    assert (result.exit_code, result.stdout.count("turn h1-1")) == (0, examples)
    assert expected in result.stdout


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        (["unknown", "--events", "-"], "unknown: "),
        (["relax", "--events", "missing"], "missing: cannot be read"),
        (["relax", "--events", "-"], "-:2: malformed"),
        (["relax", "--events", "-", "--acts-after", "nan"], "acts-after"),
    ],
)
def test_invalid_input_exits_with_status_2(arguments: list[str], reason: str) -> None:
    result = invoke("adda52", *arguments, stdin=b"\nnonsense\n")
    assert (result.exit_code, result.stdout) == (2, "")
    assert reason in result.stderr
