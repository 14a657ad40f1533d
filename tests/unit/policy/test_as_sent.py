"""The policy tools treat a turn as the clients send it, and read a scenario as it was meant."""

from pathlib import Path

import pytest
import yaml

from actors import policy as policies
from actors.policy.diff import find_impacts, summarize_impacts, tabulate_impacts
from statecharts.diagrams.drawing import to_dot, to_mermaid
from statecharts.diagrams.graph import Change, Row, Table, build_graph
from tests.support.cli import invoke

BUNDLED = policies.load_bundled().by_name
SNG = policies.parse("name: sng\ncovers_formats: [tournament]\ngrace: []\nfree_check: never", "sng")
BET = "[0, turn.started, {to_call: 100, contributed: 50, pots: [450]}]"


def run(folder: Path, events: str, expected: str, *, name: str = "a", head: str = ""):
    file = folder / "scenarios.yaml"
    text = f"{head}\nscenarios:\n  - name: {name}\n    events: [{events}]\n    {expected}\n"
    file.write_text(text, "utf-8")
    return invoke("policy", "test", str(file))


def test_uncovered_turn_runs_under_timer_only(tmp_path: Path) -> None:
    events = "[0, turn.started, {format: tournament, to_call: 100}]"
    assert run(tmp_path, events, "decisions: [[23, fold]]").exit_code == 0
    assert run(tmp_path, events, "decisions: []").exit_code == 1


def test_scenario_can_describe_an_engine_without_a_client(tmp_path: Path) -> None:
    events = "[0, turn.started, {format: tournament, if_uncovered: null}]"
    assert run(tmp_path, events, "uncovered: [[0, h1-1]]").exit_code == 0


@pytest.mark.extended
def test_diff_of_a_newly_covered_format_is_that_from_timer_only() -> None:
    def tournament_effects(old: str) -> set[tuple[str, str, str]]:
        return {
            (row.effect.summary, row.effect.before, row.effect.after)
            for row in find_impacts(BUNDLED[old], SNG)
            if any(situation.format == "tournament" for situation in row.situations)
        }

    effects = tournament_effects("adda52")
    assert ("Loses the hand", "checked at once", "folded at once") in effects
    assert effects == tournament_effects("timer-only")


@pytest.mark.extended
def test_diff_uses_the_folders_timer_only(tmp_path: Path) -> None:
    own = "name: timer-only\ncovers_formats: [cash, tournament]\ngrace: []\nbuffer_seconds: 7\n"
    (tmp_path / "timer-only.yaml").write_text(own)
    arguments = ("gridpoker", "partypoker-classic", "--policies", str(tmp_path))
    assert "after 7 s" in invoke("policy", "diff", *arguments).stdout


def test_explanation_and_diagram_name_timer_only() -> None:
    assert "timer-only" in invoke("policy", "explain", "adda52").stdout
    assert "run under timer-only" in " ".join(invoke("diagram").stdout.split())
    assert "under timer-only" not in invoke("diagram", "--policy", "timer-only").stdout


@pytest.mark.parametrize("draw", [to_dot, to_mermaid])
def test_diagram_says_when_the_clock_stands_still(draw) -> None:
    assert draw(build_graph(BUNDLED["adda52"])).count("clock stands still") == 1


def test_summary_keeps_the_worst_rows_and_counts_all() -> None:
    losses = [Row((f"loss {number}",), Change.REMOVED) for number in range(40)]
    table = Table("title", ("Effect",), (*losses, Row(("gain",), Change.ADDED)), ("times",))
    summary = summarize_impacts(table)
    assert summary.rows == tuple(losses[:3])
    assert "lose in 40 situations, gain in 1," in summary.notes[0]


@pytest.mark.extended
def test_summary_of_no_change_is_kept() -> None:
    table = tabulate_impacts(SNG, SNG)
    assert summarize_impacts(table) == table


@pytest.mark.parametrize(
    "key", ["decisions", "states", "uncovered", "refused", "time_bank_used", "advice"]
)
@pytest.mark.parametrize("blank", ["", "null", "# later"])
def test_blank_expectation_is_refused(tmp_path: Path, key: str, blank: str) -> None:
    result = run(tmp_path, BET, f"{key}: {blank}")
    assert result.exit_code == 2
    assert f"{key}: is blank" in result.stderr


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("server_restart", "server-restart"),
        ("serverRestart", "server-restart"),
        ("SERVER RESTART", "server-restart"),
        ("sever-restart", "server-restart"),
        ("Kicked", "kicked"),
        ("'left '", "left"),
        ("ping_timeout", "ping-timeout"),
    ],
)
def test_mistyped_reason_is_refused(tmp_path: Path, typed: str, meant: str) -> None:
    events = f"{BET}, [5, player.disconnected, {{reason: {typed}}}]"
    result = run(tmp_path, events, "decisions: [[38, fold]]")
    assert result.exit_code == 2
    assert f"did you mean {meant}?" in result.stderr


@pytest.mark.parametrize(
    "reason",
    ["pong-timeout", "server-start", "battery", "wifi-lost", "idle-timeout", "blocked", "closed"],
)
def test_own_reason_is_an_ordinary_disconnect(tmp_path: Path, reason: str) -> None:
    events = f"{BET}, [5, player.disconnected, {{reason: {reason}}}]"
    assert run(tmp_path, events, "decisions: [[38, fold]]").exit_code == 0


@pytest.mark.parametrize("name", ["complaint\xa0#12", "a,\xa0b", "a -\xa0b", "a\xa0"])
def test_name_may_have_a_no_break_space(tmp_path: Path, name: str) -> None:
    assert run(tmp_path, BET, "decisions: [[23, fold]]", name=name).exit_code == 0


@pytest.mark.parametrize("value", ["0500", "19:30", "2026-02-31", "a,\xa0b", "{1: a, 1: b}"])
def test_extension_key_may_have_any_value(tmp_path: Path, value: str) -> None:
    result = run(tmp_path, BET, "decisions: [[23, fold]]", head=f"x-note: {value}")
    assert result.exit_code == 0


@pytest.mark.parametrize(
    ("data", "cause"), [("{to_call: 0500}", "0500"), ("{street: flop\xa0}", "no-break space")]
)
def test_extension_value_is_checked_where_it_is_used(tmp_path: Path, data: str, cause: str) -> None:
    events = "[0, turn.started, {<<: *bet}]"
    result = run(tmp_path, events, "decisions: []", head=f"x-bet: &bet {data}")
    assert result.exit_code == 2
    assert cause in result.stderr


@pytest.mark.parametrize("seconds", [".5", "5.", "+5", "05", "0.5e+1"])
def test_number_with_its_decimal_value_is_accepted(tmp_path: Path, seconds: str) -> None:
    events = f"{BET}, [{seconds}, player.disconnected]"
    assert run(tmp_path, events, "decisions: [[38, fold]]").exit_code == 0


def test_failure_prints_entries_that_can_be_pasted(tmp_path: Path) -> None:
    events = f"{BET}, [5, player.disconnected]"
    output = run(tmp_path, events, "states: [[0, acting, null]]").stdout
    assert "expected: [[0, acting, null]]" in output
    actual = output.partition("actual:")[2].splitlines()[0]
    assert "'" not in actual
    assert yaml.safe_load(actual)[-1][:3] == [38, "auto_action", None]
    assert run(tmp_path, events, f"states: {actual}").exit_code == 0
