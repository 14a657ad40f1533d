"""Diagram content and text formats. `tests/property/test_diagrams.py` checks completeness."""

import re
from xml.etree import ElementTree as ET

import pytest
from statemachine.io.scxml.processor import SCXMLProcessor

from actors.policy import load_bundled
from statecharts import guards
from statecharts.admission import Admission
from statecharts.base.states import GRACE_STATES, State
from statecharts.chart import PATHS, TRANSITIONS
from statecharts.diagrams.drawing import to_dot, to_mermaid
from statecharts.diagrams.exports import SCXML_NAMESPACE, to_markdown, to_scxml
from statecharts.diagrams.graph import Change, Graph, build_diff, build_graph
from statecharts.diagrams.labels import describe_presence
from statecharts.notation import Guard
from statecharts.policies.policy import Policy
from statecharts.policies.rules import CITED_DIGEST, Rule

ADDA52 = load_bundled().default
PARENTS = {name: path[-2].name if path[1:] else None for name, path in PATHS.items()}
OWED = (
    "[disconnected or gateway silent at end of turn, facing a bet,"
    " the player's own money in the pot]"
)


def make_policy(**keys: object) -> Policy:
    return Policy.model_validate({"name": "custom", "grace": ADDA52.grace, **keys})


def exits(graph: Graph, source: str) -> dict[str, str]:
    """Return the target of each edge from a vertex, by label."""
    return {edge.label: edge.target for edge in graph.edges if edge.source == source}


def timers(graph: Graph, state: State) -> list[str]:
    (vertex,) = (vertex for vertex in graph.vertices if vertex.name == state)
    return [detail.label for detail in vertex.details if detail.is_timer]


def test_default_policy() -> None:
    graph = build_graph(ADDA52)
    assert exits(graph, "end_of_turn") == {
        "[disconnected, can check]": "auto_action",
        "[disconnected, facing a bet, none of the player's own money in the pot]": "auto_action",
        "[disconnected, discard]": "auto_action",
        "[else]": "buffer",
    }
    assert timers(graph, State.BUFFER) == ["3 s"]
    assert exits(graph, "extra_time") == {OWED: "disconnection_grace", "[else]": "auto_action"}
    assert timers(graph, State.DISCONNECTION_GRACE) == [
        "15 s if pot < 5 big blinds",
        "25 s if pot ≥ 5 big blinds",
    ]
    assert exits(graph, State.DISCONNECTION_GRACE) == {"reconnect": "returned"}
    assert exits(graph, "grace") == {"timeout": "auto_action"}
    assert exits(graph, "open") == {"close": "idle"}
    assert [row.cells for row in graph.decision_table[-3:]] == [
        ("can check", "check", "check-available", "I.i"),
        ("grace period expired", "fold", "grace-expired", "I.ii.B"),
        (
            "facing a bet, none of the player's own money in the pot",
            "fold",
            "nothing-in-pot",
            "I.ii.A",
        ),
    ]


@pytest.mark.parametrize(
    ("keys", "guard"),
    [
        ({}, "cash game, betting turn"),
        ({"covers_formats": ["tournament"]}, "tournament game, betting turn"),
        ({"covers_draws": True}, "cash game, betting turn or draw"),
    ],
)
def test_start_admits_only_covered_turns(keys: dict[str, object], guard: str) -> None:
    policy = make_policy(**{"covers_formats": ["cash"], **keys})
    [edge] = (edge for edge in build_graph(policy).edges if edge.target == State.ACTING)
    assert edge.text == f"start [{guard}]"


def test_stacked_guards_are_joined_by_or() -> None:
    graph = build_graph(make_policy(time_bank_while_disconnected="never"), recovery=True)
    assert list(exits(graph, State.BUFFER).values()).count(State.TIME_BANK) == 2
    assert to_dot(graph).count("<b>or</b>") == to_mermaid(graph).count("<br>or<br>") == 1


@pytest.mark.parametrize("policy", [ADDA52, None])
def test_check_fold_and_discard_have_their_own_arrows(policy: Policy | None) -> None:
    graph = build_graph(policy)
    dot = re.findall(r"end_of_turn -> auto_action .*<b>/ (.*?)</b>", to_dot(graph))
    mermaid = re.findall(r"end_of_turn --> auto_action: .*/ ([\w ]+)", to_mermaid(graph))
    assert dot == mermaid == ["check", "fold", "discard"]


def test_main_path_stands_out_except_in_a_diff() -> None:
    thick = r"(\w+) -> \w+ .*penwidth"
    sources = set(re.findall(thick, to_dot(build_graph(ADDA52))))
    # The arrow from the frame `grace` is drawn from its lowest state, and clipped at the frame.
    assert sources == {"idle", "acting", "end_of_turn", "buffer", "extra_time", "returned"}
    assert not re.search(thick, to_dot(build_diff(ADDA52, make_policy())))


@pytest.mark.parametrize("policy", [None, *load_bundled().by_name.values()])
def test_presence_is_never_negated(policy: Policy | None) -> None:
    graph = build_graph(policy, recovery=True)
    for text in (to_mermaid(graph), to_markdown(policy)):
        assert not re.search("not (dis)?connected", text)
        notes = describe_presence([vertex.name for vertex in graph.vertices])
        assert all(note in text.replace("#58;", ":") for note in notes)


def settings(graph: Graph, state: State) -> dict[str, str]:
    """Return the clause of each line that follows a state's description and timer."""
    (vertex,) = (vertex for vertex in graph.vertices if vertex.name == state)
    return {detail.text: detail.clause for detail in vertex.details[1:] if not detail.is_timer}


def test_default_policy_cites_its_clauses_and_marks_assumptions() -> None:
    graph = build_graph(ADDA52)
    assert settings(graph, State.DISCONNECTION_GRACE) == {"the pot includes side pots": "T5, NOTE"}
    assert settings(graph, State.AUTO_ACTION) == {"no all-in protection": "D7"}
    [to_buffer] = (edge for edge in graph.edges if edge.target == State.BUFFER)
    assert to_buffer.clause == "T7, assumption 1"
    assert [row.cells[-1] for row in graph.decision_table[:2]] == ["D6a †", "D6b †"]
    for text in (to_dot(graph), to_mermaid(graph), to_markdown(ADDA52)):
        for citation in ("opening note", "NOTE", "D7", "(assumption 7)"):
            assert citation in text


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ({}, {"the pot includes side pots": ""}),
        ({"grace_pot_basis": "main"}, {"side pots do not count": ""}),
        ({"grace": [{"seconds": 10}]}, {}),
    ],
)
def test_side_pots_are_mentioned_if_the_pot_matters(
    keys: dict[str, object], expected: dict[str, str]
) -> None:
    assert settings(build_graph(make_policy(**keys)), State.DISCONNECTION_GRACE) == expected


def test_policy_with_protection_does_not_deny_it() -> None:
    graph = build_graph(make_policy(all_in_protection={"uses": 2}))
    assert settings(graph, State.AUTO_ACTION) == {"all-in protection: 2 uses": ""}


@pytest.mark.parametrize(
    ("keys", "benefits"),
    [
        ({}, "grace"),
        ({"grace": [], "all_in_protection": {"uses": 1}}, "all-in protection"),
        ({"all_in_protection": {"uses": 1}}, "grace or all-in protection"),
    ],
)
def test_wait_for_a_disconnect_report_names_only_what_the_policy_has(
    keys: dict[str, object], benefits: str
) -> None:
    graph = build_graph(make_policy(buffer_seconds=0, **keys))
    [edge] = (edge for edge in graph.edges if edge.target == State.BUFFER)
    assert edge.text.endswith(f"a disconnect would earn {benefits}]")


@pytest.mark.parametrize(
    ("policy", "condition"),
    [
        (make_policy(free_check="never"), "nothing to call"),
        (None, "nothing to call, the policy sets free_check to never"),
    ],
)
def test_fold_with_nothing_to_call_names_the_key_only_if_the_policy_is_unknown(
    policy: Policy | None, condition: str
) -> None:
    rows = build_graph(policy).decision_table
    [row] = (row for row in rows if row.cells[2] == Rule.NO_FREE_CHECK)
    assert row.cells[0] == condition


def test_discard_state_says_when_it_applies_and_which_card_counts() -> None:
    games, choice = settings(build_graph(make_policy(covers_discards=[])), State.DISCARDING)
    assert games.startswith("used only if the engine does not name the game")
    assert choice.endswith("before the timer starts")


def test_only_published_discard_rules_have_a_footnote() -> None:
    [footnote] = build_graph(make_policy()).footnotes
    assert not any(character.isdigit() for character in footnote)
    assert build_graph(make_policy(assumed=["covers_discards"])).footnotes == ()
    assert build_graph(None).footnotes == ()


def test_diff_ignores_clauses() -> None:
    graph = build_diff(ADDA52, make_policy())
    details = [detail for vertex in graph.vertices for detail in vertex.details]
    assert {(detail.change, detail.clause) for detail in details} == {(Change.NONE, "")}


def test_closing_arrows_say_what_happened() -> None:
    graph = build_graph(ADDA52)
    notes = {edge.source: edge.note for edge in graph.edges if edge.text == "close"}
    assert "player acts" in notes["open"]
    assert "decision" in notes["auto_action"]


@pytest.mark.parametrize(
    ("word", "used", "unused"),
    [
        ("Numbered", build_graph(make_policy(min_seconds_after_return=7)), build_graph(ADDA52)),
        ("Dashed", build_graph(ADDA52, recovery=True), build_graph(ADDA52)),
        ("impaired", build_graph(ADDA52, recovery=True), build_graph(ADDA52)),
        ("adda52.md", build_graph(ADDA52), build_graph(make_policy())),
    ],
)
def test_legend_has_only_the_notation_in_use(word: str, used: Graph, unused: Graph) -> None:
    assert word in to_dot(used)
    assert word not in to_dot(unused)


def test_cited_digest_is_that_of_the_bundled_policy() -> None:
    assert ADDA52.digest == CITED_DIGEST


def test_other_policies_cite_no_clauses() -> None:
    policy = make_policy(source="https://example.com", assumed=["free_check"])
    sources = {row.cells[2]: row.cells[3] for row in build_graph(policy).decision_table}
    assert (sources["check-available"], sources["grace-expired"]) == ("assumption", "published")
    for text in (
        to_mermaid(build_graph(policy)),
        to_mermaid(build_graph(None)),
        to_markdown(policy),
    ):
        assert "I.i" not in text


@pytest.mark.parametrize(
    ("keys", "text"),
    [
        ({"all_in_protection": {"uses": 1}}, "1 use"),
        ({"covers_draws": True}, "stand pat"),
        ({"covers_discards": ["Irish Poker (NL)"]}, "Irish Poker (NL)"),
        ({"budget": {"seconds": 40, "per": "hand"}}, "40 s per hand"),
        ({"grace": [{"turn_time_factor": 2}]}, "2 x turn time"),
        ({"min_seconds_after_return": 7}, "at least 7 s"),
        ({"grace_pot_basis": "main"}, "main pot"),
        ({"grace_eligibility": "voluntary_chip"}, "no voluntary bet"),
    ],
)
def test_feature_appears_only_when_enabled(keys: dict[str, object], text: str) -> None:
    assert text not in to_mermaid(build_graph(ADDA52))
    assert text in to_mermaid(build_graph(make_policy(**keys)))


@pytest.mark.parametrize(
    ("guard", "keys"),
    [
        (guards.check_forbidden, {"free_check": "never"}),
        (guards.check_waited, {"free_check": "after_grace"}),
        (guards.bank_denied, {"time_bank_while_disconnected": "never"}),
        (guards.no_fixed_buffer, {"buffer_seconds": 0}),
        (guards.no_grace_offered, {"grace": []}),
        (guards.forfeited, {"disconnected_before_turn": "no_grace"}),
    ],
)
def test_guard_is_possible_only_with_its_key(guard: Guard, keys: dict[str, object]) -> None:
    assert not guard.possible(make_policy())
    assert guard.possible(make_policy(**keys))


def test_fixed_buffer_is_possible_even_if_no_disconnect_could_help() -> None:
    keys = {"buffer_for": "disconnected", "disconnect_report_seconds": 0}
    assert guards.has_buffer.possible(make_policy(**keys))


ALWAYS_WAITS = {"free_check": "after_grace", "grace_eligibility": "nothing"}


@pytest.mark.parametrize(
    ("guard", "keys", "exception"),
    [
        (guards.check_waited, ALWAYS_WAITS, {"free_check": "never"}),
        (guards.check_waited, ALWAYS_WAITS, {"grace_eligibility": "any_chip"}),
        (guards.check_waited, ALWAYS_WAITS, {"disconnected_before_turn": "no_grace"}),
        (guards.has_buffer, {}, {"buffer_for": "disconnected"}),
        (guards.has_buffer, {}, {"grace_uses_per_hand": 1}),
        (guards.has_buffer, {}, {"disconnected_before_turn": "no_grace"}),
        (guards.has_buffer, {}, {"free_check": "never"}),
        (guards.has_buffer, {}, {"covers_bring_ins": True}),
        (guards.has_buffer, {}, {"covers_draws": True}),
        (guards.no_fixed_buffer, {"buffer_seconds": 0}, {"buffer_seconds": 3}),
        (guards.no_grace_offered, {"grace": []}, {"grace": [{"seconds": 10}]}),
    ],
)
def test_guard_is_certain_only_without_an_exception(
    guard: Guard, keys: dict[str, object], exception: dict[str, object]
) -> None:
    assert guard.certain(make_policy(**keys))
    assert not guard.certain(make_policy(**keys | exception))


def test_spelling_of_a_variant_does_not_change_the_digest() -> None:
    for spellings in (["Irish Poker"], ["Crazy Pineapple", "Crazy Pineapple Hi/Lo"]):
        others = [name.lower().replace(" ", "_") for name in spellings]
        digests = {make_policy(covers_discards=names).digest for names in (spellings, others)}
        assert len(digests) == 1
    assert make_policy(covers_discards=["Irish Poker"]).digest != make_policy().digest


def test_recovery_paths_are_optional() -> None:
    assert "recover" not in exits(build_graph(ADDA52), State.DISCONNECTION_GRACE)
    assert "recover" in exits(build_graph(ADDA52, recovery=True), State.DISCONNECTION_GRACE)


def test_overlapping_guards_are_numbered() -> None:
    graph = build_graph(make_policy(min_seconds_after_return=7))
    just_returned = "last reconnect before end of turn was under 7 s ago"
    assert [*exits(graph, "extra_time")] == [
        f"(1) {OWED}",
        f"(2) [{just_returned}, facing a bet, the player's own money in the pot]",
        "[else]",
    ]


def test_unreachable_states_and_needless_choices_are_omitted() -> None:
    graph = build_graph(make_policy(grace=[]))
    names = {vertex.name for vertex in graph.vertices}
    assert {*PATHS, "extra_time"} - names == {State.BUFFER, "grace", "extra_time", *GRACE_STATES}
    assert exits(graph, "end_of_turn")["[else]"] == "auto_action"


def test_policy_without_a_buffer_shows_the_wait() -> None:
    graph = build_graph(make_policy(buffer_seconds=0, disconnect_report_seconds=2))
    assert timers(graph, State.BUFFER) == ["2 s"]
    graph = build_graph(make_policy(buffer_seconds=0, disconnect_report_seconds=0))
    assert State.BUFFER not in {vertex.name for vertex in graph.vertices}


def test_full_chart_has_a_path_for_every_state_change_and_a_row_for_every_rule() -> None:
    graph = build_graph(None, recovery=True)
    for transition in TRANSITIONS:
        edges = (edge for edge in graph.edges if transition.id in edge.transition_ids)
        path, vertex = {edge.source: edge.target for edge in edges}, transition.source.name
        while path:
            vertex = path.pop(vertex)
        assert vertex == (transition.target or transition.source.name), transition.id
    assert {row.cells[2] for row in graph.decision_table} == set(Rule)


def test_diff_marks_a_retimed_state() -> None:
    graph = build_diff(ADDA52, make_policy(buffer_seconds=5))
    changes = {item.name: item.change for item in graph.vertices if item.change is not Change.NONE}
    assert changes == {"buffer": Change.RETIMED}
    assert timers(graph, State.BUFFER) == ["old: 3 s", "new: 5 s"]
    assert {edge.change for edge in graph.edges} == {Change.NONE}
    assert {row.change for row in graph.decision_table} == {Change.NONE}


def test_diff_marks_added_and_removed_elements() -> None:
    no_grace = make_policy(grace=[])
    for old, new, change in ((ADDA52, no_grace, Change.REMOVED), (no_grace, ADDA52, Change.ADDED)):
        graph = build_diff(old, new)
        assert {vertex.change for vertex in graph.vertices if vertex.name == "grace"} == {change}
        assert {edge.change for edge in graph.edges if edge.target == "buffer"} == {change}
        assert {row.change for row in graph.decision_table if "grace-expired" in row.cells} == {
            change
        }
        assert "[disconnected, can check]" in exits(graph, "end_of_turn")


def test_markup_is_escaped() -> None:
    graph = build_graph(ADDA52)
    assert "pot &lt; 5" in to_dot(graph)
    assert "pot #60; 5" in to_mermaid(graph)


def test_markdown_lists_every_admission_transition_and_rule() -> None:
    rows = [line.strip("| ").split(" | ") for line in to_markdown(None).splitlines()]
    assert {admission.id for admission in Admission} <= {row[0] for row in rows}
    expected = {(item.id, item.source.name, item.signal) for item in TRANSITIONS}
    assert expected <= {tuple(row[:3]) for row in rows}
    assert set(Rule) <= {row[2] for row in rows if row[2:]}


def test_mermaid_keeps_the_nesting() -> None:
    parents, enclosing = {}, list[str | None]([None])
    for line in map(str.strip, to_mermaid(build_graph(None)).splitlines()):
        if line == "}":
            enclosing.pop()
        elif line.endswith("{"):
            parents[line.split()[-2]] = enclosing[-1]
            enclosing.append(line.split()[-2])
        elif (name := line.partition(":")[0]) in PATHS:
            parents[name] = enclosing[-1]
    assert parents == PARENTS


def test_scxml_keeps_the_nesting_and_every_transition_in_order() -> None:
    root = ET.fromstring(to_scxml(None))  # noqa: S314 - generated above
    state, transition = (f"{{{SCXML_NAMESPACE}}}{tag}" for tag in ("state", "transition"))
    parents = {item.get("id"): up.get("id") for up in root.iter() for item in up.findall(state)}
    assert parents == PARENTS
    assert [
        (item[0].get("label"), source.get("id"), item.get("event"), item.get("target"))
        for source in root.iter(state)
        for item in source.findall(transition)
    ] == [(item.id, item.source.name, item.signal, item.target) for item in TRANSITIONS]


def test_scxml_runs_in_an_independent_interpreter() -> None:
    processor = SCXMLProcessor()
    processor.parse_scxml("seat", to_scxml(ADDA52))
    machine = processor.start()  # type: ignore[no-untyped-call]
    machine.model.disconnected = machine.model.grace_owed = machine.model.had_grace = True
    for signal in ("start", "timeout", "timeout"):
        machine.send(signal)
    assert {state.id for state in machine.configuration} == {"open", "grace", "disconnection_grace"}
    machine.send("timeout")
    assert {state.id for state in machine.configuration} == {"auto_action"}
    assert (machine.model.action, machine.model.rule) == ("fold", "grace-expired")


def test_labels_keep_the_conditions_that_a_late_free_check_needs() -> None:
    policy = make_policy(free_check="after_grace", disconnected_before_turn="no_grace")
    graph = build_graph(policy)
    # A discard gets no grace period, and a player with nothing to call is not folded.
    assert "reconnect [betting turn, the player's own money in the pot]" in exits(graph, "buffer")
    (row,) = (row for row in graph.decision_table if Rule.AWAY_BEFORE_TURN in row.cells)
    assert "facing a bet" in row.cells[0]
