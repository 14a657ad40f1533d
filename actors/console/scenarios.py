"""The Simulator page: run a form or a scenario file on a temporary shard, without a broker."""

import asyncio
from collections import defaultdict
from collections.abc import Callable
from typing import Annotated

import yaml
from pydantic import BaseModel, ConfigDict, Field, ValidationError

from actors.archive.records import read_event
from actors.archive.turns import merge
from actors.console.errors import ApiError
from actors.console.form import FieldError, Form
from actors.console.notes import (
    describe_result,
    explain_coverage,
    explain_if_uncovered,
    explain_time_bank,
    warn_of_steps,
    warn_of_turns,
)
from actors.console.turns import NO_RECORD, describe_turn
from actors.console.views import Json
from actors.explain.record import TimelineRecord, read_record
from actors.explain.story import Story
from actors.policy import PolicyError, documents, scenarios
from actors.policy.scenarios import FlowDumper, Scenario, elapsed, format_entries
from actors.shard.result import ShardStep
from actors.shard.shard import Shard
from actors.timeline.late_reports import LateHold, LateReport
from actors.timeline.recorder import AuditRecord, Recorder
from actors.timeline.timeline import Timeline
from statecharts.messages.errors import format_errors
from statecharts.messages.outputs import DecisionMade, EventRefused, Output
from statecharts.policies.policy import Policies, Policy

MAX_TEXT_LENGTH = 32_000
MAX_SCENARIOS = 100
MAX_EVENTS = 300
"""The most events in all the scenarios of a request together."""
SOURCE_NAME = "the scenario"
"""Stands in for a file name in error messages."""
_TurnKey = tuple[str | None, int | None, str]


class _Request(BaseModel):
    model_config = ConfigDict(extra="forbid")

    form: Form | None = None
    scenario: Annotated[str, Field(max_length=MAX_TEXT_LENGTH)] | None = None


async def run_request(body: bytes, policies: Policies, on_policy: Callable[[Policy], None]) -> Json:
    """Run the form or scenario file in a request body.

    Args:
        body: The JSON request.
        policies: The policies that the request may name.
        on_policy: Called with a scenario file's policy, which the file may define inline.

    Returns:
        The outcome of each scenario, and a scenario file in which missing expectations are filled
        in from those outcomes.

    Raises:
        ApiError: If the request is invalid or too large.
    """
    try:
        request = _Request.model_validate_json(body)
    except ValidationError as error:
        raise _invalid(*format_errors(error, "body")) from None
    if request.form is not None and request.scenario is None:
        return _run_form(request.form, policies)
    if request.scenario is not None and request.form is None:
        return await _run_file(request.scenario, policies, on_policy)
    raise _invalid("body: provide either form or scenario")


def _run_form(form: Form, policies: Policies) -> Json:
    policy = form.policy or policies.default.name
    if policy not in policies.by_name:
        raise _invalid("form.policy: This is an unknown policy. Choose one from the list.")
    policies = _with_default(policy, policies)
    definition, run, outputs = _play(form, policies)
    is_uncovered = run["ending"] and run["ending"]["uncovered"]
    fallback = form.find_fallback() if is_uncovered else None
    notes = list(warn_of_steps(form, run, fallback))
    if (run["decision"] or fallback) and form != form.without_closings():
        # An engine applies a decision or its fallback at once, and refuses a later action. Sent as
        # an event, that action would count as the end of the turn.
        definition, run, outputs = _play(form.without_closings(), policies)
    if run["record"]:
        run["explanation"] += explain_coverage(form, run, policies.default, fallback)
    document = {
        "policy": policy,
        "scenarios": [{**definition, **scenarios.to_expectations(outputs)}],
    }
    return {"errors": [], "runs": [{**run, "notes": notes}], "scenario": _to_yaml(document)}


def _play(form: Form, policies: Policies) -> tuple[Json, Json, list[Output]]:
    """Return a form's scenario, its result and its outputs."""
    try:
        definition = {"name": "exported from the console", "events": form.events()}
        scenario = Scenario.model_validate(definition)
    except FieldError as error:
        raise _invalid(f"form.{error.path}: {error}") from None
    except ValidationError as error:
        raise _invalid(*format_errors(error, "form")) from None
    run, outputs = _run_scenario(scenario, policies)
    if run["refusals"]:
        raise _invalid(*(refusal["detail"] for refusal in run["refusals"]))
    return definition, run, outputs


async def _run_file(text: str, policies: Policies, on_policy: Callable[[Policy], None]) -> Json:
    # Parse in a thread, because parsing YAML is slow enough to stall other viewers' live updates.
    policies, cases, document = await asyncio.to_thread(_parse_file, text, policies)
    on_policy(policies.default)
    runs = []
    for index, scenario in enumerate(cases):
        run, outputs = _run_scenario(scenario, policies)
        runs.append(run)
        if not scenario.has_expectations:
            document["scenarios"][index] |= scenarios.to_expectations(outputs)
    if not all(scenario.has_expectations for scenario in cases):
        text = _to_yaml(document)
    return {"errors": [], "runs": runs, "scenario": text}


def _parse_file(text: str, policies: Policies) -> tuple[Policies, tuple[Scenario, ...], Json]:
    try:
        document = documents.load(text, SOURCE_NAME, 2 * MAX_TEXT_LENGTH, scenarios.DIALECT)
        selected, cases = scenarios.read(document, lambda policy: _with_default(policy, policies))
    except PolicyError as error:
        raise _invalid(*str(error).splitlines()) from None
    events = sum(len(scenario.events) for scenario in cases)
    if len(cases) > MAX_SCENARIOS or events > MAX_EVENTS:
        raise _invalid(
            f"{SOURCE_NAME}: {len(cases)} scenarios with {events} events; at most {MAX_SCENARIOS}"
            f" with {MAX_EVENTS} are allowed here; `seatwarden policy test` has no such limit"
        )
    return selected, cases, document.value


def _with_default(policy: str | Policy, policies: Policies) -> Policies:
    """Select the default policy. The name is untrusted, so it is never treated as a path."""
    if isinstance(policy, Policy):
        return Policies({**policies.by_name, policy.name: policy}, policy.name)
    if policy not in policies.by_name:
        names = ", ".join(sorted(policies.by_name))
        raise _invalid(f"policy: unknown policy; available: {names}")
    return Policies(policies.by_name, policy)


def _run_scenario(scenario: Scenario, policies: Policies) -> tuple[Json, list[Output]]:
    outputs: list[Output] = []
    steps: list[ShardStep] = []
    for result in scenarios.run_events(scenario, Shard(policies)):
        outputs += result.outputs
        steps += result.steps
    recorded = Recorder(all_turns=True).record(steps)
    if recorded.errors:
        raise recorded.errors[0]

    differences = scenarios.find_mismatches(scenario, outputs)
    run: Json = {
        "name": scenario.name,
        "passed": None,
        "differences": [
            f"{difference.kind}: expected {format_entries(difference.expected)},"
            f" got {format_entries(difference.actual)}"
            for difference in differences
        ],
        "decision": None,
        "notes": [],
        "turns": [],
        "refusals": [
            {"at": elapsed(output.at), "code": output.code.value, "detail": output.detail}
            for output in outputs
            if isinstance(output, EventRefused)
        ],
        **NO_RECORD,
    }
    if scenario.has_expectations:
        run["passed"] = not differences

    decisions = [output for output in outputs if isinstance(output, DecisionMade)]
    first = decisions[0] if decisions else None
    if first:
        run["decision"] = {**first.data(), "at_seconds": elapsed(first.at)}
    stories = _read_stories(recorded.records)
    if len(stories) > 1:
        run["turns"] = [describe_result(story) for story in stories.values()]
    if story := _select_story(stories, first):
        run["notes"] = list(warn_of_turns(len(stories), story.timeline))
        run |= describe_turn(story, is_simulated=True)
        # No engine applies a simulated decision. So omit the reply to the player, and do not show
        # the decision as unconfirmed.
        run["reply"] = None
        run["explanation"] += explain_time_bank(run, policies)
        run["explanation"] += explain_if_uncovered(scenario, story)
        if story.ending.awaited_decision and not story.ending.is_action:
            run["ending"] = None
    return run, outputs


def _identify_turn(item: Timeline | DecisionMade) -> _TurnKey:
    """Return a turn's key. Its id is not enough, because every seat has the same default id."""
    return item.table_id, item.seat, item.turn_id


def _read_stories(audit: list[AuditRecord]) -> dict[_TurnKey, Story]:
    """Return the story of each turn's most complete record, in the order of the turns' starts."""
    reports = (item for item in audit if isinstance(item, LateReport | LateHold))
    late = [read_event(report.as_json(), 0)[1] for report in reports]
    records = defaultdict[_TurnKey, list[TimelineRecord]](list)
    for item in audit:
        if isinstance(item, Timeline):
            records[_identify_turn(item)].append(merge(read_record(item.as_json()), late))
    stories = {key: Story(max(own, key=_count_entries).data) for key, own in records.items()}
    return dict(sorted(stories.items(), key=lambda item: item[1].timeline.started_at))


def _count_entries(record: TimelineRecord) -> int:
    return len(record.data.entries) + record.data.omitted_entries


def _select_story(stories: dict[_TurnKey, Story], decision: DecisionMade | None) -> Story | None:
    """Return the story of a decision's turn, or else of the last turn."""
    if decision:
        return stories.get(_identify_turn(decision))
    return next(reversed(stories.values()), None)


def _invalid(*messages: str) -> ApiError:
    """Return the error for messages such as `form.pots.0: ...`, which name a field of the form."""
    fields = {}
    for message in messages:
        path, _, text = message.partition(": ")
        if path.startswith("form."):
            fields[path.removeprefix("form.")] = text
    advice = "Correct the input and try again."
    extra = {"errors": messages, "fields": fields, "runs": []}
    return ApiError(422, "invalid-request", "; ".join(messages), advice, extra=extra)


def _with_rows_as_tuples(scenario: Json) -> Json:
    result = dict(scenario)
    for key, value in scenario.items():
        if isinstance(value, list):
            result[key] = [tuple(row) for row in value]
    return result


def _to_yaml(document: Json) -> str:
    """Format a scenario file with one event or expectation per line.

    >>> print(_to_yaml({"scenarios": [{"name": "a", "events": [[0, "turn.started", {}]]}]}), end="")
    scenarios:
    - name: a
      events:
      - [0, turn.started, {}]
    """
    cases = [_with_rows_as_tuples(scenario) for scenario in document["scenarios"]]
    document = {**document, "scenarios": cases}
    return yaml.dump(document, Dumper=FlowDumper, sort_keys=False, width=500, allow_unicode=True)
