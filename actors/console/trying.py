"""Trying a turn out: a form or a scenario file, through the same shard and kernel as the service.

What is tried is made up: nothing of it reaches a broker.  It costs the time of the worker that
serves the page, so there are bounds.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Annotated, Any

from pydantic import BaseModel, ConfigDict, Field, ValidationError, model_validator

from actors.console.answers import Fault
from actors.console.forms import Form
from actors.console.turns import NOTHING, told
from actors.console.writing import written
from actors.policy import PolicyError, scenarios
from actors.policy.scenarios import Scenario, ScenarioError
from actors.shard.shard import Shard
from actors.shard.timeline import Timeline, fullness
from statecharts.base.time import SECOND
from statecharts.messages.errors import faults
from statecharts.messages.outputs import DecisionMade, EventRefused, Output
from statecharts.policies.policy import Policies, Policy

Told = dict[str, Any]

TEXT_CHARACTERS = 16_000
MOST_SCENARIOS = 25
MOST_EVENTS = 300
"""In all scenarios together."""
NAME = "the scenario"
WHAT_TO_DO = "Put right what is told, and try again."


class Ask(BaseModel):
    """What is to be tried."""

    model_config = ConfigDict(extra="forbid")

    form: Form | None = None
    scenario: Annotated[str, Field(max_length=TEXT_CHARACTERS)] | None = None

    @model_validator(mode="after")
    def _one_of_them(self) -> Ask:
        if (self.form is None) == (self.scenario is None):
            raise ValueError("give either form or scenario")
        return self


class Unusable(Exception):
    """What cannot be tried, and why."""

    def __init__(self, told: list[str]) -> None:
        """One line for each thing that is wrong."""
        super().__init__(told)
        self.told = told


class Trying:
    """One at a time."""

    def __init__(self, known: Callable[[], Policies]) -> None:
        """`known` gives the policies at hand."""
        self._known = known
        self._one = asyncio.Lock()

    async def run(self, body: bytes) -> Told:
        """Try what is asked; raises Fault with the faults of what cannot be tried."""
        async with self._one:
            try:
                return await self._run(body)
            except Unusable as error:
                raise Fault(
                    422, "unusable", "; ".join(error.told), WHAT_TO_DO, faults=error.told, runs=[]
                ) from None

    async def _run(self, body: bytes) -> Told:
        try:
            ask = Ask.model_validate_json(body)
        except ValidationError as error:
            raise Unusable(faults(error, "body")) from None
        known = self._known()
        if ask.form is not None:
            return await _of_form(ask.form, known)
        assert ask.scenario is not None  # noqa: S101 - one of the two is given
        return await _of_text(ask.scenario, known)


async def _of_form(form: Form, known: Policies) -> Told:
    policy = form.policy or known.default.name
    events = form.events()
    try:
        scenario = Scenario.model_validate({"name": "tried on the console", "events": events})
    except ValidationError as error:
        raise Unusable(faults(error, "form")) from None
    run, outputs = await _played(scenario, _chosen(policy, known))
    if refusals := [one.detail for one in outputs if isinstance(one, EventRefused)]:
        raise Unusable(refusals)
    document = {
        "policy": policy,
        "scenarios": [{"name": scenario.name, "events": events, **scenarios.expectations(outputs)}],
    }
    return {"faults": [], "runs": [run], "scenario": written(document)}


async def _of_text(text: str, known: Policies) -> Told:
    # Reading YAML takes long, and does not give way: beside the loop.
    chosen, cases, document = await asyncio.to_thread(_read, text, known)
    runs, is_complete = [], True
    for place, scenario in enumerate(cases):
        run, outputs = await _played(scenario, chosen)
        runs.append(run)
        if not scenario.expects:
            is_complete = False
            document["scenarios"][place] |= scenarios.expectations(outputs)
    return {"faults": [], "runs": runs, "scenario": text if is_complete else written(document)}


def _read(text: str, known: Policies) -> tuple[Policies, tuple[Scenario, ...], Told]:
    """Read a scenario file's text; raises Unusable."""
    try:
        document = scenarios.document_of(text, NAME)
        chosen, cases = scenarios.read(document, NAME, lambda policy: _chosen(policy, known))
    except (ScenarioError, PolicyError) as error:
        raise Unusable(str(error).splitlines()) from None
    events = sum(len(one.events) for one in cases)
    if len(cases) > MOST_SCENARIOS or events > MOST_EVENTS:
        most = f"at most {MOST_SCENARIOS} with {MOST_EVENTS} are tried here"
        found = f"{NAME}: {len(cases)} scenarios with {events} events; {most}"
        raise Unusable([f"{found}; `seatwarden policy test` plays any number"])
    return chosen, cases, document.value


def _chosen(policy: str | Policy, known: Policies) -> Policies:
    """Return the policies at hand with one as the default; no file is read for it."""
    if isinstance(policy, Policy):
        return Policies({**known.by_name, policy.name: policy}, policy.name)
    if policy not in known.by_name:
        names = ", ".join(sorted(known.by_name))
        raise Unusable([f"policy: there is no policy of this name at hand; there are: {names}"])
    return Policies(known.by_name, policy)


async def _played(scenario: Scenario, known: Policies) -> tuple[Told, list[Output]]:
    """Play a scenario, and let others go on between its events."""
    shard, outputs = Shard(known, timelines=True), list[Output]()
    timelines: list[Timeline] = []
    for came in scenarios.played(scenario, shard):
        outputs += came
        timelines += shard.take_timelines()
        await asyncio.sleep(0)
    timelines += shard.take_timelines()
    decisions = [one for one in outputs if isinstance(one, DecisionMade)]
    record = _record(timelines, decisions[0].turn_id if decisions else None)
    found = scenarios.differences(scenario, outputs)
    return {
        "name": scenario.name,
        "passed": not found if scenario.expects else None,
        "expected_faults": [
            f"{one.what}: expected {one.expected}, came {one.came}" for one in found
        ],
        "decision": _decision(decisions[0]) if decisions else None,
        "refused": [
            {
                "at": (one.at - scenarios.START) / SECOND,
                "code": one.code.value,
                "detail": one.detail,
            }
            for one in outputs
            if isinstance(one, EventRefused)
        ],
        **(told(record) if record else NOTHING),
    }, outputs


def _record(timelines: list[Timeline], turn_id: str | None) -> Told | None:
    """Return the data of the fullest record of a turn, or of the last turn that has closed."""
    wanted = turn_id or (timelines[-1].story.turn_id if timelines else None)
    found = [one.as_json() for one in timelines if one.story.turn_id == wanted]
    data: Told | None = max(found, key=fullness)["data"] if found else None
    return data


def _decision(one: DecisionMade) -> Told:
    return {**one.data(), "at_seconds": (one.at - scenarios.START) / SECOND}
