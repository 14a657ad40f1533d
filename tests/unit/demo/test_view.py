"""The demo's output and command line."""

import io
import json
import random
import re
import sys
from functools import partial
from pathlib import Path

import pytest
from rich.console import Console
from typer.testing import CliRunner

from actors import policy as policies
from actors.demo import game, hand_history, script
from actors.demo.engine import Engine, run_in_virtual_time
from actors.demo.events import InputEvent
from actors.demo.runner import LAST_START, START
from actors.demo.view import RULE_SUMMARIES, LiveView, PlainView
from actors.shard.shard import Shard
from statecharts.base.states import State
from statecharts.base.time import SECOND
from statecharts.policies.rules import Rule
from tests.support.cli import app, invoke
from tests.support.clock import VirtualClock
from tests.support.policy_files import possible_rules

run_demo = partial(invoke, "demo")

POLICIES = policies.load_bundled()
FIRST_HAND = hand_history.load_bundled_hands()[:1]


def play(*listeners: LiveView | PlainView, clock: VirtualClock | None = None) -> list[str]:
    """Run the demo in virtual time. With a clock, return sampled frames of the live view."""
    deals = game.deal_shuffled(hand_history.load_bundled_hands(), 6, random.Random(7))
    engine = Engine(
        deals, run="7", seed=7, timing=script.ACCELERATED, policy=POLICIES.default, start=START,
        last_start=START + LAST_START,
    )  # fmt: skip
    frames = []
    for number, event in enumerate(run_in_virtual_time(engine, Shard(POLICIES))):
        for listener in listeners:
            if isinstance(event, InputEvent):
                listener.on_input(event)
            else:
                listener.on_output(event.cloudevent())
            if clock and isinstance(listener, LiveView) and number % 7 == 0:
                at = event.arrival if isinstance(event, InputEvent) else event.at
                clock.advance(max(0, at - clock.now()))
                frames.append(render(listener))
    return frames


def render(view: LiveView, width: int = 80, height: int = 24) -> str:
    console = Console(file=io.StringIO(), width=width, height=height, force_terminal=True,
                      color_system=None)  # fmt: skip
    with console.capture() as capture:
        console.print(view)
    return capture.get()


@pytest.mark.extended
def test_view_shows_all_states_and_rules_within_the_terminal() -> None:
    clock = VirtualClock(START)
    frames = play(LiveView("seed 7", clock, 564), clock=clock)
    output = "".join(frames)
    for state in set(State) - {State.IDLE, State.AUTO_ACTION}:
        assert f" {state} " in output
    for rule in possible_rules(POLICIES.default):
        assert rule in output
        assert RULE_SUMMARIES[rule] in output
    assert " edna@demo-7-1 " in output.replace("\n", " ")
    for frame in frames:
        lines = frame.splitlines()
        assert len(lines) < 24
        assert max(map(len, lines)) <= 80


def test_countdown() -> None:
    clock = VirtualClock(START)
    view = LiveView("seed 7", clock, 1)
    engine = Engine(
        [[game.Deal(hand_history.load_bundled_hands()[0])]], run="7", seed=7,
        timing=script.ACCELERATED, policy=POLICIES.default, start=START,
    )  # fmt: skip
    while not (event := engine.advance()) or event.trigger != "turn.started":
        if event:
            view.on_input(event)
    view.on_input(event)
    seconds = event.cloud_event["data"]["turn_seconds"]
    clock.advance(event.arrival - START + 3 * SECOND)
    assert f"{seconds - 3:.1f} s" in render(view)


def test_wide_terminal() -> None:
    view = LiveView("seed 7", VirtualClock(START), 1)
    assert "board" not in render(view)
    play(view)
    assert "reason" in render(view, 130, 40)


def test_many_tables_leave_room_for_the_decisions() -> None:
    view = LiveView("every turn", VirtualClock(START), 1)
    engine = Engine(
        game.deal_balanced(hand_history.load_bundled_hands(), 60), run="7", seed=7,
        timing=script.REAL_TIME, policy=POLICIES.default, start=START,
    )  # fmt: skip
    for _ in range(300):
        if event := engine.advance():
            view.on_input(event)
    assert len(render(view).splitlines()) < 24


def test_plain_view_prints_one_line_per_decision() -> None:
    text = io.StringIO()
    play(PlainView(Console(file=text, width=40)))
    header, first, *others = text.getvalue().splitlines()
    assert header not in others
    for title, cell in (
        ("time", "20:00"),
        ("table", "demo"),
        ("player", "edna@"),
        ("reason", "no m"),
    ):
        assert header.index(title) == first.index(cell)
    assert first.split()[:4] == ["20:00:12.6", "demo-7-1/3", "edna@demo-7-1", "fold"]
    assert first.endswith("nothing-in-pot   no money of their own in the pot (I.ii.A)")


@pytest.mark.parametrize("rule", Rule)
def test_views_show_any_rule(rule: Rule) -> None:
    """With --amqp, the operator may have overridden the policy that the demo requests."""
    deals = game.deal_balanced(FIRST_HAND, 1)
    engine = Engine(
        deals, run="7", seed=7, timing=script.ACCELERATED, policy=POLICIES.default, start=START
    )
    event = engine.advance() or engine.advance()
    assert event
    seat, text = min(event.table.seats), io.StringIO()
    data = {"table_id": event.table_id, "seat": seat, "action": "fold", "rule": rule}
    decision = {**event.cloud_event, "type": "seatwarden.decision.made.v1", "data": data}
    live = LiveView("seed 7", VirtualClock(START), 1)
    for view in (live, PlainView(Console(file=text))):
        view.on_input(event)
        view.on_output(decision)
    assert rule in text.getvalue()
    assert rule[:14] in render(live)  # the column may be narrower than the rule


@pytest.mark.extended
def test_summary_and_recording_match_simulate(tmp_path: Path) -> None:
    file = tmp_path / "events"
    result = run_demo("--speed", "1000", "--record", str(file))
    assert result.exit_code == 0, result.output
    assert "`seatwarden simulate`: 0 " in result.output
    for rule in possible_rules(POLICIES.default):
        assert f"\n{rule} " in result.output
    assert "\x1b" not in result.output
    assert not result.stderr, "the worker has logged an error, such as missing heartbeats"
    simulated = CliRunner().invoke(app, ["simulate", str(file)])
    types = [json.loads(line)["type"] for line in simulated.output.splitlines()]
    decisions = types.count("seatwarden.decision.made.v1")
    assert f"decisions: {decisions}\n" in result.output
    assumed = re.findall(r"^\S+ +(\d+) +assumption ", result.output, re.MULTILINE)
    assert sum(map(int, assumed)) == simulated.output.count('"basis":"assumed"')
    assert result.output.count("TIME (UTC)") == 2
    _, *suggested = result.output.splitlines()[-1].split()
    assert invoke(*suggested).exit_code == 0


def test_custom_hand_file(tmp_path: Path) -> None:
    file = tmp_path / "mine.phh"
    (record,) = (hand for hand in hand_history.load_bundled_hands() if hand.name == "edge_cases 4")
    file.write_text(record.history.dumps())
    result = run_demo("--hands", str(file), "--speed", "3000")
    assert result.exit_code == 0
    assert "Hands: 1," in result.output
    result = run_demo("--hands", str(file), "--speed", "3000", "--every-turn")
    assert "Hands: 1, turns: 3," in result.output


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "no hand can be played"),
        ("Dear diary", "not a valid PHH file"),
        ('variant = "NT"\nantes = [0]', "blinds_or_straddles is missing"),
        (
            'variant="NT"\nantes=[0]\nblinds_or_straddles=[1,2]\nmin_bet=2\nstarting_stacks=[5]',
            "actions is missing",
        ),
    ],
)  # fmt: skip
def test_invalid_hand_file(text: str, message: str, tmp_path: Path) -> None:
    file = tmp_path / "hands.phhs"
    file.write_text(text)
    result = run_demo("--hands", str(file))
    assert result.exit_code == 2
    assert message in result.stderr
    assert str(file) in result.stderr


@pytest.mark.parametrize("options", [(), ("--every-turn",)])
@pytest.mark.parametrize(
    "changes",
    [
        {"actions": []},
        {"actions": ["d dh p1 ????", "hello"]},
        {"actions": ["p9 cc"]},
        {"actions": ["p1 cbr nan", "p2 cbr nan"]},
        {"actions": ["p2 cc", "p1 cc", "d db XXYYZZ", "p1 cc"]},
        {"starting_stacks": [1, 1]},
        {"starting_stacks": [1e60, 1e60]},
        {"starting_stacks": 11 * [9], "antes": 11 * [0], "blinds_or_straddles": [1, 2] + 9 * [0]},
        {"blinds_or_straddles": [0, -2]},
        {"_game": "crazy_pineapple"},
        {"_game": "crazy_pineapple", "_cards": 2 * ["AsAsAs"], "_discards": 2 * ["As"]},
    ],
)
def test_hand_that_cannot_be_played(
    changes: dict[str, object], options: tuple[str, ...], tmp_path: Path
) -> None:
    hand = {
        "variant": "NT", "antes": [0, 0], "blinds_or_straddles": [1, 2], "min_bet": 2,
        "starting_stacks": [9, 9],
        "actions": ["p2 cc", "p1 cc", "d db Th8h3c", "p1 cc", "p2 cc", "d db Ad", "p1 cc"],
    }  # fmt: skip
    file = tmp_path / "hand.phh"
    file.write_text("".join(f"{key} = {value!r}\n" for key, value in (hand | changes).items()))
    result = run_demo("--hands", str(file), "--seed", "1", *options)
    assert (result.exit_code, str(file) in result.stderr) == (2, True)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("--hands", "nowhere.phhs"), "nowhere.phhs: cannot be read"),
        (("--amqp", "amqp://127.0.0.1:1/", "--speed", "2"), "--speed"),
        (("--every-turn", "--tables", "2"), "--every-turn"),
        (("--record", "/nowhere/events"), "/nowhere/events"),
        (("--tables", "0"), "--tables"),
    ],
)
def test_invalid_options(arguments: tuple[str, ...], message: str) -> None:
    result = run_demo(*arguments)
    assert result.exit_code == 2
    assert message in result.stderr


def test_unreachable_broker() -> None:
    result = run_demo("--amqp", "amqp://guest:secret@127.0.0.1:1/")
    assert result.exit_code == 1
    assert "127.0.0.1:1" in result.stderr
    assert "real time" in result.stdout  # Progress is printed before connecting.
    assert "secret" not in result.stderr


def test_missing_pokerkit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "pokerkit", None)
    result = run_demo()
    assert result.exit_code == 2
    assert "seatwarden[demo]" in result.stderr
