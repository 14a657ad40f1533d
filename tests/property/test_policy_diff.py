"""`simulate` confirms the rows of `policy diff`, and random play finds no others."""

import json
import random
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest
import yaml

from actors.policy import scenarios, with_default
from actors.policy.diff import Impact, Verdict, find_impacts
from actors.policy.simulate import run_outputs
from actors.policy.situations import Comparison, Situation
from actors.shard.shard import Shard
from statecharts.base.time import SECOND, from_rfc3339, from_seconds, to_rfc3339
from statecharts.messages.outputs import DecisionMade, SeatAdvice
from statecharts.policies.policy import Policy
from tests.property.harness import policy_file
from tests.property.strategies import KEY_VALUES, is_valid, nest_keys
from tests.support.cli import invoke
from tests.support.profiles import LONG

SEEDS = range(20 if LONG else 5)
VERBS = {
    "check": "checked",
    "fold": "folded",
    "protect": "all-in",
    "discard": "discarded",
    "post": "posted",
    "stand_pat": "stands pat",
}


def random_pair(rng: random.Random) -> tuple[Policy, Policy]:
    """Return two policies that differ in a few keys, so that one loss does not hide another."""

    def change(config: dict[str, Any], count: int) -> dict[str, Any]:
        while count:
            key = rng.choice([*KEY_VALUES])
            changed = {**config, key: rng.choice(KEY_VALUES[key])}
            if is_valid(nest_keys(changed)) and build(changed) != build(config):
                config, count = changed, count - 1
        return config

    def build(config: dict[str, Any]) -> Policy:
        return Policy.model_validate(policy_file(nest_keys(config)))

    first = change({}, rng.randint(0, 8))
    return build(first), build(change(first, rng.choice([1, 1, 2, 5])))


def encode(events: list[Any]) -> Iterator[bytes]:
    """Yield scenario events as the input of `simulate`, with turns as the clients start them."""
    for index, (at, name, data) in sorted(
        enumerate(events), key=lambda item: item[1][2].get("arrives", item[1][0])
    ):
        sent = {**data, "if_uncovered": "timer-only"} if name == "turn.started" else data
        event = scenarios.encode_event(str(index), scenarios.START + from_seconds(at), name, sent)
        arrival = scenarios.START + from_seconds(data.get("arrives", at))
        yield json.dumps(json.loads(event) | {"arrival": to_rfc3339(arrival)}).encode()


@pytest.mark.parametrize("seed", SEEDS)
def test_simulate_confirms_every_row(seed: int, tmp_path: Path) -> None:
    pair = random_pair(rng := random.Random(seed))
    for impact in find_impacts(*pair):
        events = Comparison(pair).events(rng.choice(impact.situations))
        (tmp_path / "events").write_bytes(b"\n".join(encode(events)))
        start, _, turn = [event for event in events if event[1] == "turn.started"][-1]
        timer_end = scenarios.START + from_seconds(start + turn["turn_seconds"])
        for policy, text in zip(pair, (impact.effect.before, impact.effect.after), strict=True):
            file = tmp_path / "policy.yaml"
            file.write_text(yaml.safe_dump(policy.model_dump(mode="json")))
            result = invoke("simulate", str(tmp_path / "events"), "--policy", str(file))
            outputs = [json.loads(line) for line in result.stdout.splitlines()]
            assert result.exit_code == 0
            if impact.effect.is_advice:
                advice = {item["data"].get("advice") for item in outputs}
                assert ("sat out" in text) == ("sit_out" in advice), impact
                assert ("removed" in text) == ("vacate" in advice), impact
                continue
            (ending,) = (
                item
                for item in outputs
                if item["type"].split(".")[2] in ("made", "uncovered")
                and item["data"]["turn_id"] == turn["turn_id"]
            )
            if "uncovered" in ending["type"]:
                assert "engine" in text, impact
                continue
            seconds = (from_rfc3339(ending["time"]) - timer_end) / SECOND
            assert VERBS[ending["data"]["action"]] in text, impact
            assert re.findall(r"[\d.]+", text) == ([f"{seconds:g}"] if seconds else []), impact


@pytest.mark.parametrize("seed", SEEDS[::3])
def test_a_policy_does_not_differ_from_itself(seed: int) -> None:
    policy, _ = random_pair(random.Random(seed))
    assert find_impacts(policy, policy.model_copy(update={"name": "copy"})) == []


# -- Random play, which shares nothing with the situations that the diff derives


class Turn(NamedTuple):
    id: str
    fields: dict[str, Any]
    is_connected: bool
    """Whether the player has been connected throughout this and all earlier turns."""


def random_fields(rng: random.Random) -> dict[str, Any]:
    fields: dict[str, Any] = {
        "format": rng.choice(["cash", "cash", "cash", "tournament"]),
        "turn_seconds": rng.choice([8, 15, 20, 30, 45]),
    }
    kind = rng.choice([*["betting"] * 12, "discard", "bring_in", "draw"])
    if kind == "discard":
        variant = rng.choice([None, "Crazy Pineapple", "Crazy Pineapple Hi/Lo"])
        return {**fields, "kind": kind, "cards": ["As", "Kd", "7c"], "variant": variant}
    fields |= {"kind": kind, "time_bank_seconds": rng.choice([0, 0, 7, 60])}
    if kind != "betting":
        return fields
    to_call = rng.choice([0, 100, 100])
    contributed = rng.choice([0, 100, 100]) if to_call else 100
    return fields | {
        "to_call": to_call,
        "contributed": contributed,
        "contributed_voluntarily": rng.choice([0, contributed]),
        "pots": [rng.choice([150, 499, 500, 501, 3000]), rng.choice([0, 0, 400])],
    }


def random_session(rng: random.Random) -> tuple[list[Any], list[Turn]]:
    """Return a player's turns in one kind of spot, with random disconnects and actions."""
    events: list[Any] = [(0, "player.connected", {"session_id": "s0"})]
    turns, fields, hand, session = [], random_fields(rng), 0, 0
    is_online, never_left = True, True
    for index in range(rng.randint(1, 6)):
        start = 1000 * (index + 1)
        end, ids = start + fields["turn_seconds"], {"hand_id": f"h{hand}", "turn_id": f"t{index}"}
        events.append((start, "turn.started", {**fields, **ids}))
        if is_online and rng.random() < 0.8:
            at = rng.choice([start - 100, start - 2, start + 1, end - 3, end])
            data = {
                "session_id": f"s{session}",
                "reason": rng.choice([None, None, "closed", "kicked"]),
                "arrives": rng.choice([at, at, at, end + rng.choice([0.5, 2, 6])]),
            }
            events.append((at, "player.disconnected", data))
            is_online = never_left = False
        if not is_online and rng.random() < 0.6:
            session, is_online = session + 1, True
            at = end + rng.choice([0, 0.5, 2, 5, 12, 24, 400, 400, 400])
            events.append((at, "player.connected", {"session_id": f"s{session}"}))
        events.append((start + 500, "turn.acted", {**ids, "by": "decision"}))
        turns.append(Turn(ids["turn_id"], fields, never_left))
        if rng.random() < 0.7:
            for _ in range(rng.choice([1, 1, 3, 31])):
                events.append((start + 501 + hand, "hand.ended", {"hand_id": f"h{hand}"}))
                hand += 1
    return events, turns


def play(events: list[bytes], policy: Policy) -> tuple[dict[str, Any], dict[str, set[str]]]:
    """Return whether each turn was folded and when, and the advice given by then."""
    decisions, advice, given = {}, {}, set[str]()
    for output in run_outputs(events, Shard(with_default(policy), all_changes=False)):
        if isinstance(output, DecisionMade):
            decisions[output.turn_id] = (output.action != "fold", output.at)
            advice[output.turn_id] = given = set(given)
        elif isinstance(output, SeatAdvice):
            given.add(output.advice)
    return decisions, advice


def describes(situation: Situation, turn: Turn) -> bool:
    """Return whether a listed situation is about the same spot as a turn."""
    fields = turn.fields
    if situation.format != fields["format"] or (turn.is_connected and not situation.is_connected):
        return False
    if situation.pot is None or fields["kind"] != "betting":
        return bool(situation.turn == fields["kind"])
    stake = ["nothing", "forced", "voluntary"][
        bool(fields["contributed"]) + bool(fields["contributed_voluntarily"])
    ]
    pot, (lower, upper) = (sum(fields["pots"]) / 100, 0.5), situation.pot
    return (
        (situation.turn, situation.stake) == ("bet" if fields["to_call"] else "check", stake)
        and (lower is None or lower < pot)
        and (upper is None or pot < upper)
    )


@pytest.mark.parametrize("seed", SEEDS)
def test_random_play_finds_no_unlisted_difference(seed: int) -> None:
    old, new = random_pair(rng := random.Random(-seed))
    impacts = find_impacts(old, new)
    for _ in range(150):
        events, turns = random_session(rng)
        lines = [*encode(events)]
        (before, old_advice), (after, new_advice) = play(lines, old), play(lines, new)
        for turn in turns:
            rows: list[Impact] = [
                row for row in impacts if any(describes(item, turn) for item in row.situations)
            ]
            found = {row.effect.verdict for row in rows}
            was, now = before.get(turn.id), after.get(turn.id)
            if was != now:
                assert found, (turn, was, now, events)
            if was and (now is None or now < was):
                in_turn = {row.effect.verdict for row in rows if not row.effect.is_advice}
                assert Verdict.LOSS in in_turn, (turn, was, now, events)
            if was and now and new_advice[turn.id] > old_advice[turn.id]:
                # Less time to reconnect also means more timeouts that count towards advice.
                assert Verdict.LOSS in found, (turn, events)
