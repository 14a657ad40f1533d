"""What the Simulator page says about a turn, beyond what the turn's record explains."""

from collections.abc import Iterator

from actors.console.form import CLOSINGS, DISCARD_VARIANT, Fallback, Form
from actors.console.views import Json
from actors.contract.audit import NOT_COVERED, TurnData
from actors.explain.answer import explain_sentences
from actors.explain.ending import How
from actors.explain.story import Story
from actors.policy.descriptions import describe_time_bank
from actors.policy.scenarios import Scenario
from statecharts.base.formatting import format_duration
from statecharts.base.states import State, Trigger
from statecharts.base.time import MILLISECOND, from_seconds
from statecharts.policies.fields import normalize_variant
from statecharts.policies.policy import CLIENTS_POLICY, Policies, Policy
from statecharts.policies.rules import Rule

FORMAT_LABELS = {"cash": "Cash game", "tournament": "Tournament"}
NEVER_RESUMED = (
    "The table is paused at {seconds:g} s and never resumed, so the turn's timers stay stopped."
    ' Add a later event "Table is resumed".'
)
_NOUNS: dict[str, str] = {
    Trigger.TURN_ACTED: "action",
    Trigger.TURN_CANCELLED: "cancellation",
    Trigger.CARD_CHOSEN: "selection",
}


def explain_time_bank(run: Json, policies: Policies) -> Iterator[str]:
    """State what became of the player's time bank.

    In a real turn's record, this comes from the engine's response, which a simulation lacks.
    """
    record = run["record"]
    payloads = (entry.get("payload") or {} for entry in record["entries"])
    seconds = next(filter(None, (each.get("time_bank_seconds") for each in payloads)), None)
    if not seconds:
        return
    bank = from_seconds(seconds)
    subject = f"The player's time bank of {format_duration(bank)}"
    transitions = [entry for entry in record["entries"] if entry["kind"] == "transition"]
    has_run = any(entry["to"] == State.TIME_BANK for entry in transitions)
    if not has_run and record["facts"].get("impairment"):
        return  # A failure adds a refused time bank to the grace period.
    was_needed = any(entry["transition_id"].startswith("turn-over") for entry in transitions)
    if was_needed and not has_run:
        yield f"{subject} did not run, because they were disconnected when their turn time ended."
        policy = policies.by_name[record["policy"]["name"]]
        yield from (sentence.text for sentence in describe_time_bank(policy))
    elif run["decision"]:
        used = run["decision"]["time_bank_used_ms"] * MILLISECOND
        if not has_run:
            yield f"{subject} did not run."
        elif used == bank:
            yield f"{subject} ran to its end."
        else:
            yield f"{subject} ran, and {format_duration(used)} of it is charged."


def explain_coverage(
    form: Form, run: Json, policy: Policy, fallback: Fallback | None
) -> Iterator[str]:
    """Name the field to change if the policy does not cover the form's turn."""
    if run["ending"] and run["ending"]["how"] == How.UNCOVERED:
        yield (
            "seatwarden makes no decision. The client runs the turn timer of"
            f" {form.turn_seconds:g} s by itself, with no buffer, and then applies its fallback."
        )
    if fallback and fallback.selected:
        yield f"At {fallback.at:g} s, the client discards the selected card, {fallback.selected}."
    elif fallback:
        yield (
            f"At {fallback.at:g} s, no card is selected, so the client discards the rightmost one,"
            f" {form.cards[-1]}."
        )
    if form.format not in policy.covers_formats:
        label = FORMAT_LABELS[policy.covers_formats[0]]
        yield f'To see the rules of {policy.name}, set the field Format to "{label}".'
    variant = form.variant or DISCARD_VARIANT
    if form.kind == "discard" and normalize_variant(variant) not in policy.discard_variants:
        if policy.covers_discards:
            names = " or ".join(f'"{name}"' for name in policy.covers_discards)
            yield f"To see the rules of {policy.name}, set the field Variant to {names}."
        else:
            yield f"{policy.name} covers no discards, whatever the field Variant contains."


def explain_if_uncovered(scenario: Scenario, story: Story) -> Iterator[str]:
    """State that a scenario has turned off the policy under which a client runs uncovered turns."""
    is_off = any(data.get("if_uncovered", CLIENTS_POLICY) is None for _, _, data in scenario.events)
    if is_off and story.ending.uncovered in NOT_COVERED:
        yield (
            f'This scenario turns the policy {CLIENTS_POLICY} off, with "if_uncovered: null". By'
            " default, the clients fall back to that policy if a turn is not covered."
        )


def describe_result(story: Story) -> str:
    """Return a turn's result in one line."""
    turn = story.timeline
    headline = explain_sentences(story, is_simulated=True)[0]
    return f"Turn {turn.turn_id} of seat {turn.seat} at table {turn.table_id}: {headline}"


def warn_of_turns(count: int, shown: TurnData) -> Iterator[str]:
    """Name the turn that is shown, if a scenario has several."""
    if count > 1:
        yield (
            f"Of these {count} turns, only turn {shown.turn_id} of seat {shown.seat} at table"
            f" {shown.table_id} is shown in detail. Expectations are checked for all turns."
        )


def warn_of_steps(form: Form, run: Json, fallback: Fallback | None) -> Iterator[str]:
    """Name the form's events that came too late, or that keep the turn from ending."""
    if decision := run["decision"]:
        yield from _explain_late_steps(form, decision)
    elif fallback:
        ended = f"The client had already discarded at {fallback.at:g} s."
        for step in sorted(form.steps, key=lambda step: step.at):
            if step.type in _NOUNS and step.at >= fallback.at:
                yield f"The {_NOUNS[step.type]} at {step.at:g} s came too late. {ended}"
    pauses = [step.at for step in form.steps if step.type == Trigger.TABLE_PAUSED]
    if run["record"] is None and pauses:
        yield NEVER_RESUMED.format(seconds=max(pauses))


def _explain_late_steps(form: Form, decision: Json) -> Iterator[str]:
    decided_at = decision["at_seconds"]
    ended = f"The decision at {decided_at:g} s had already ended the turn."
    last_selection = None
    for step in sorted(form.steps, key=lambda step: step.at):
        if step.type in CLOSINGS:
            yield f"The {_NOUNS[step.type]} at {step.at:g} s came too late. {ended}"
        elif step.type == Trigger.CARD_CHOSEN and step.at > decided_at:
            yield f"The selection at {step.at:g} s came too late. {ended}"
        elif step.type == Trigger.CARD_CHOSEN:
            last_selection = step
    if last_selection is None or last_selection.at < 0:
        return
    is_discarded = form.selected_card(last_selection) == decision.get("card")
    if not is_discarded or decision["rule"] != Rule.CHOSEN_CARD:
        yield (
            f"The selection at {last_selection.at:g} s came too late. For a disconnected player,"
            " this policy counts only a card that was selected before the timer started."
        )
