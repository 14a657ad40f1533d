"""The demo's simulated backend, in virtual time."""

import random
from collections import Counter, defaultdict
from dataclasses import replace

import pytest

from actors import policy as policies
from actors.demo import game, hand_history, script
from actors.demo.engine import Engine, run_in_virtual_time
from actors.demo.events import InputEvent
from actors.demo.examples import find_examples
from actors.demo.live import RunRecorder
from actors.demo.runner import LAST_START, START, TABLES
from actors.demo.script import PLANS, Plan, Timing
from actors.shard.result import Disposition
from actors.shard.shard import Shard
from statecharts.base.states import State, Trigger
from statecharts.base.time import MILLISECOND, SECOND
from statecharts.messages.events import decode
from statecharts.messages.outputs import DecisionMade, Output, SeatChanged
from statecharts.policies.rules import RATIONALES, Rule
from tests.support.clock import VirtualClock
from tests.support.policy_files import possible_rules

POLICIES = policies.load_bundled()
HANDS = hand_history.load_bundled_hands()
DEFAULT_POLICY_RULES = possible_rules(POLICIES.default)

DISCONNECT_RULES = {Rule.CHECK_AVAILABLE, Rule.NOTHING_IN_POT, Rule.GRACE_EXPIRED}
EXPECTED_RULES: dict[str, set[Rule]] = {
    "disconnects": DISCONNECT_RULES,
    "disconnects, reconnects in time, times out": {Rule.TURN_TIMEOUT},
    "times out": {Rule.TURN_TIMEOUT},
    "disconnects, reconnects in the grace period, times out": {Rule.TURN_TIMEOUT},
    "disconnects, reconnects in the grace period, disconnects again": {Rule.GRACE_EXPIRED},
    "disconnects, reported during the buffer": {Rule.GRACE_EXPIRED},
    "has two tabs, closes one, times out": {Rule.TURN_TIMEOUT},
    "gateway restarts": DISCONNECT_RULES,
    "stays disconnected": DISCONNECT_RULES,
    "reconnects in the grace period, times out": {Rule.TURN_TIMEOUT},
    "preselects a card, then disconnects": {Rule.CHOSEN_CARD},
    "chooses a card, then disconnects": {Rule.RIGHTMOST_CARD},
    "preselects a card, times out": {Rule.CHOSEN_CARD},
    "changes the choice, times out": {Rule.CHOSEN_CARD},
    "withdraws the choice, then disconnects": {Rule.CHOSEN_CARD},
    "disconnects, no card chosen": {Rule.RIGHTMOST_CARD},
    "times out, no card chosen": {Rule.RIGHTMOST_CARD},
    "stays disconnected, no card chosen": {Rule.RIGHTMOST_CARD},
}
"""The rules that may decide a turn, by plan. Other plans must end without a decision."""


def create_engine(
    seed: int, deals: game.Deals | None = None, timing: Timing = script.ACCELERATED
) -> Engine:
    default_deals = game.deal_shuffled(HANDS, TABLES, random.Random(seed))
    return Engine(
        default_deals if deals is None else deals,
        run="test",
        seed=seed,
        timing=timing,
        policy=POLICIES.default,
        start=START,
        last_start=START + LAST_START if deals is None else None,
    )


def play(engine: Engine) -> tuple[RunRecorder, list[Output]]:
    recorder, outputs = RunRecorder(), []
    shard = Shard(POLICIES)
    for event in run_in_virtual_time(engine, shard):
        if isinstance(event, InputEvent):
            recorder.on_input(event)
        else:
            recorder.on_output(event.cloudevent())
            outputs.append(event)
    return recorder, outputs


def drain(engine: Engine) -> list[InputEvent]:
    """Run an engine to its end without a service."""
    events = []
    while engine.next_time() is not None:
        if event := engine.advance():
            events.append(event)
    return events


@pytest.fixture(scope="module")
def default_run() -> RunRecorder:
    return play(create_engine(7))[0]


def test_events_depend_only_on_the_seed(default_run: RunRecorder) -> None:
    assert play(create_engine(7))[0].lines == default_run.lines
    assert play(create_engine(8))[0].lines != default_run.lines


@pytest.mark.parametrize("seed", [7, 8, 9])
def test_covers_every_rule_and_matches_simulate(seed: int) -> None:
    recorder, outputs = play(create_engine(seed))
    assert {each["rule"] for each in recorder.decisions.values()} == DEFAULT_POLICY_RULES
    assert not recorder.refusals
    assert recorder.compare(POLICIES).differences == []
    decided = [output for output in outputs if isinstance(output, DecisionMade)]
    assert len(decided) == len(recorder.decisions)


def test_default_seed_shows_the_published_policy() -> None:
    recorder, outputs = play(create_engine(7))
    published = {
        turn_id: RATIONALES[decision["rule"]].source
        for turn_id, decision in recorder.decisions.items()
        if decision["basis"] == "published"
    }
    assert set(published.values()) == {"I.i", "I.ii.A", "I.ii.B", "D6a", "D6b"}
    assert len(published) > 0.9 * len(recorder.decisions)

    grace_periods = set()
    for output in outputs:
        is_grace = output.data().get("to") == State.DISCONNECTION_GRACE
        if isinstance(output, SeatChanged) and is_grace and output.turn_id in published:
            grace_periods.add((output.until or 0) - output.at)
    assert {15 * SECOND, 25 * SECOND} <= grace_periods


def test_examples_are_turns_of_the_run(default_run: RunRecorder) -> None:
    folded, returned = find_examples(default_run.events, POLICIES)
    assert default_run.decisions[folded.turn.timeline.turn_id]["rule"] == Rule.GRACE_EXPIRED
    assert returned.turn.timeline.turn_id not in default_run.decisions
    assert find_examples([], POLICIES) == []


@pytest.mark.extended
def test_no_event_is_refused() -> None:
    shard = Shard(POLICIES)
    recorder, _ = play(create_engine(7, game.deal_balanced(HANDS, 20)))
    for event in sorted(recorder.events, key=lambda event: event.arrival):
        applied = shard.apply(decode(event.message.body), event.arrival)
        assert applied.disposition is not Disposition.REFUSED
        if applied.disposition is Disposition.IGNORED:
            assert event.trigger in (Trigger.PLAYER_DISCONNECTED, Trigger.CARD_CHOSEN)


@pytest.mark.extended
def test_plans_lead_to_the_expected_rules(monkeypatch: pytest.MonkeyPatch) -> None:
    chosen: list[Plan] = []
    choose = script.choose_plan

    def record_plan(
        conditions: frozenset[str], rng: random.Random, *, exclude_uneventful: bool
    ) -> Plan:
        chosen.append(choose(conditions, rng, exclude_uneventful=exclude_uneventful))
        return chosen[-1]

    monkeypatch.setattr(script, "choose_plan", record_plan)
    monkeypatch.setattr(script, "PLANS", [replace(plan, weight=1) for plan in PLANS])
    seen = Counter[str]()
    pineapple = [record for record in HANDS if record.variant == hand_history.CRAZY_PINEAPPLE]
    for seed in range(13):  # With a single table, plans are chosen in turn order.
        chosen.clear()
        hands = HANDS[5 * seed : 5 * seed + 5]
        recorder, _ = play(create_engine(seed, game.deal_balanced([*hands, *pineapple], 1)))
        started = [event for event in recorder.events if event.trigger is Trigger.TURN_STARTED]
        for event, plan in zip(started, chosen, strict=True):
            seen[plan.name] += 1
            decision = recorder.decisions.get(event.cloud_event["data"]["turn_id"])
            rules = EXPECTED_RULES.get(plan.name, set())
            assert Rule(decision["rule"]) in rules if decision else not rules, plan.name
    assert {plan.name for plan in PLANS} == set(seen)


@pytest.mark.extended
@pytest.mark.parametrize("seed", [7, 8])
def test_real_time_events_avoid_deadlines(seed: int) -> None:
    margin = 400 * MILLISECOND
    deadlines: dict[str, list[int]] = defaultdict(list)
    recorder, outputs = play(
        create_engine(seed, game.deal_single_turns(HANDS[::3]), script.REAL_TIME)
    )
    for output in outputs:
        if isinstance(output, SeatChanged) and output.until is not None:
            deadlines[f"{output.table_id}/{output.seat}"].append(output.until)
    for event in recorder.events:
        for deadline in deadlines[event.cloud_event.get("subject", "")]:
            assert abs(event.arrival - deadline) >= margin, event


def test_times_are_whole_milliseconds(
    default_run: RunRecorder,
) -> None:
    for event in default_run.events:
        assert event.timestamp % MILLISECOND == event.arrival % MILLISECOND == 0


def test_events_are_ordered_per_table(
    default_run: RunRecorder,
) -> None:
    last: dict[str, int] = defaultdict(int)
    for event in default_run.events:
        assert event.timestamp <= event.arrival
        assert last[event.table_id] <= event.arrival
        last[event.table_id] = event.arrival


@pytest.mark.extended
def test_every_turn_can_be_played_in_isolation() -> None:
    hands = [record for record in HANDS if record.variant != hand_history.CRAZY_PINEAPPLE]
    recorder, _ = play(create_engine(7, game.deal_single_turns(hands), script.REAL_TIME))
    assert recorder.turns == 622
    assert recorder.compare(POLICIES).differences == []


@pytest.mark.extended
def test_real_time_schedule_is_under_three_minutes() -> None:
    recorder, _ = play(create_engine(7, game.deal_balanced(HANDS, len(HANDS)), script.REAL_TIME))
    assert (max(event.arrival for event in recorder.events) - START) / SECOND < 180


def test_each_hand_is_dealt_once() -> None:
    for deals in (
        game.deal_balanced(HANDS, 7),
        game.deal_shuffled(HANDS, 7, random.Random(1)),
        game.deal_shuffled(HANDS, 500, random.Random(1)),
    ):
        names = [deal.record.name for table in deals for deal in table]
        assert sorted(names) == sorted(record.name for record in HANDS)
        assert all(deals)


def test_engine_acts_if_no_decision_arrives() -> None:
    events = drain(create_engine(7))
    closed_by = Counter(
        event.cloud_event["data"]["by"] for event in events if event.trigger is Trigger.TURN_ACTED
    )
    assert closed_by["engine"] > 0
    assert closed_by["decision"] == 0


def test_early_decision_is_retained() -> None:
    recorder, _ = play(create_engine(7))
    engine = create_engine(7)
    for decision in recorder.decisions.values():
        engine.receive_decision(decision)
    lines = [event.line for event in drain(engine)]
    assert sorted(lines) == sorted(recorder.lines)


def test_mismatch_names_the_turn_and_field() -> None:
    recorder, _ = play(create_engine(7))
    turn, decision = next(iter(recorder.decisions.items()))
    recorder.decisions[turn] = {**decision, "action": "raise", "late_ms": 99, "seq": 99}
    (difference,) = recorder.compare(POLICIES).differences
    assert difference == f"{turn}: expected action {decision['action']!r}, got 'raise'"


@pytest.mark.parametrize(("delay_ms", "cause"), [(900, "900 ms late"), (0, "after the deadline")])
def test_late_action_is_explained_and_counted_once(
    default_run: RunRecorder, delay_ms: int, cause: str
) -> None:
    action = next(
        event for event in default_run.events if event.cloud_event["data"].get("by") == "player"
    )
    turn_id = action.cloud_event["data"]["turn_id"]
    recorder = RunRecorder(decisions={**default_run.decisions, turn_id: {"rule": "turn-timeout"}})
    for event in default_run.events:
        delay = delay_ms * MILLISECOND if event is action else 0
        recorder.clock = VirtualClock(event.arrival + delay)
        recorder.on_input(event)
    [difference] = recorder.compare(POLICIES).differences
    assert difference.startswith(turn_id)
    assert cause in difference
    assert recorder.player_actions + len(recorder.decisions) == recorder.turns
