"""The text of a diagram, with a policy's own conditions, durations and thresholds."""

import json
from collections.abc import Iterable, Iterator, Mapping

from statecharts import guards
from statecharts.base.formatting import pluralize
from statecharts.base.states import State
from statecharts.base.time import SECOND
from statecharts.decision_table import DecisionRow
from statecharts.notation import Guard, Node
from statecharts.policies.policy import Policy, is_assumed
from statecharts.policies.rules import ASSUMPTION, CITED_DIGEST, RATIONALES, Rule

DECISION_COLUMNS = ("First row that applies", "Action", "Rule", "Source")

_DISCARDS = {Rule.CHOSEN_CARD: "discard that card", Rule.RIGHTMOST_CARD: "discard rightmost card"}


def has_clauses(policy: Policy | None) -> bool:
    """Return whether the clauses in `policies/adda52.md` may be cited."""
    return policy is None or policy.digest == CITED_DIGEST


def describe_branch(signal: str, guard: str) -> str:
    """Return a label in UML notation: `signal [guard]`. Either part may be empty."""
    return " ".join(filter(None, (signal, guard and f"[{guard}]")))


def describe_guards(conditions: Iterable[Guard], policy: Policy | None) -> str:
    """Return a comma-separated list of terms that must all hold."""
    wording = _wording(policy) if policy else {}
    return ", ".join(wording.get(guard, guard.label) for guard in conditions)


def describe_row(row: DecisionRow, policy: Policy | None) -> tuple[str, ...]:
    """Return the cells of a row of the decision table."""
    if not has_clauses(policy):
        source = ASSUMPTION if policy and is_assumed(policy, row.keys) else "published"
    elif policy or RATIONALES[row.rule].source != ASSUMPTION:
        source = RATIONALES[row.rule].source
    else:
        source = ""  # it depends on the policy
    action = _DISCARDS.get(row.rule, row.action.replace("_", " "))
    return describe_guards(row.guards, policy), action, row.rule.value, source


def describe_timer(node: Node, policy: Policy | None) -> Iterator[str]:
    """Yield the lines that say how long a state lasts."""
    if node.timer is None:
        return
    if policy and node.name is State.BUFFER:
        yield from _describe_buffer(policy)
    elif policy and node.name is State.DISCONNECTION_GRACE:
        yield from _describe_tiers(policy)
        yield from _describe_grace_adjustments(policy)
    elif policy and node.name is State.RETURNED:
        yield from _describe_return(policy)
    else:
        yield f"timer: {node.timer.label}"


def describe_settings(node: Node, policy: Policy) -> Iterator[str]:
    """Yield the other policy settings that affect a state."""
    if node.name is State.IDLE:
        yield f"covers {' and '.join(policy.covers_formats)} games"
    elif node.name is State.DISCARDING:
        yield f"in {' or '.join(policy.covers_discards) or 'games without a named variant'}"
    elif node.name is State.AUTO_ACTION:
        if protection := policy.all_in_protection:
            reasons = ", ".join(protection.not_for_reasons)
            exceptions = f"; excluded disconnect reasons: {reasons}" if reasons else ""
            yield f"all-in protection: {pluralize(protection.uses, 'use')}{exceptions}"
        for advice in policy.advice:
            unit = "missed hand" if advice.after_hands else "missed turn"
            threshold = pluralize(advice.after_hands or advice.after_decisions or 0, unit)
            when = ", at the end of the hand" if advice.when == "hand_end" else ""
            limit = f", for up to {advice.at_most_seconds:g} s" if advice.at_most_seconds else ""
            who = ", connected or not" if advice.timeouts == "all" else ""
            yield f"advise {advice.advise} after {threshold}{who}{when}{limit}"


def describe_value(value: object) -> str:
    """Return a JSON value as it would be written on one line of a policy file.

    >>> describe_value([{"seconds": 15.0, "per": "hand"}, None, True])
    '[{seconds: 15, per: hand}, null, true]'
    """
    match value:
        case dict():
            return f"{{{', '.join(f'{key}: {describe_value(value[key])}' for key in value)}}}"
        case list():
            return f"[{', '.join(map(describe_value, value))}]"
        case float():
            return repr(value).removesuffix(".0")
        case _:
            return value if isinstance(value, str) else json.dumps(value)


def _wording(policy: Policy) -> Mapping[Guard, str]:
    """Spell out the guards whose meaning depends on the policy."""
    is_voluntary = policy.grace_eligibility == "voluntary_chip"
    money = "voluntary bet in the pot" if is_voluntary else "money in the pot"
    eligible = _all_of(
        policy.free_check == "at_turn_end" and "facing a bet",
        policy.grace_eligibility != "nothing" and money,
    )
    bank_condition = {
        "always": "",
        "never": "not disconnected",
        "with_money_in_pot": f"not disconnected or {money}",
        "if_grace_eligible": eligible and f"not disconnected or ({eligible})",
    }[policy.time_bank_while_disconnected]
    buffer_cases = ["grace period follows"] if policy.buffer else []
    if policy.buffer_if_connected:
        buffer_cases.append("not disconnected")
    elif policy.report_wait:
        buffer_cases.append("a disconnect report would matter")
    no_money = f"no {money}" if is_voluntary else "nothing in the pot"
    return {
        guards.has_bank: _all_of(guards.has_bank.label, bank_condition),
        guards.has_buffer: " or ".join(buffer_cases),
        guards.nothing_in_pot: f"facing a bet, {no_money}",
        guards.protected: f"not connected, facing a bet, {money}, all-in protection left",
        guards.grace_owed: _all_of(
            "not connected at end of turn",
            eligible,
            policy.disconnected_before_turn == "no_grace" and "was connected in this turn",
            policy.can_use_up_grace and "grace time left",
        ),
    }


def _all_of(*terms: str | bool) -> str:
    return ", ".join(str(term) for term in terms if term)


def _describe_return(policy: Policy) -> Iterator[str]:
    minimum, maximum = policy.min_seconds_after_return, policy.max_seconds_after_return
    if minimum == maximum:
        yield f"{minimum:g} s from the first reconnect"
        return
    yield "rest of the grace period"
    if minimum:
        yield f"at least {minimum:g} s from the first reconnect"
    if maximum:
        yield f"at most {maximum:g} s from the first reconnect"


def _describe_buffer(policy: Policy) -> Iterator[str]:
    if policy.buffer == policy.report_wait:
        yield f"{policy.buffer_seconds:g} s"
        return
    if policy.buffer:
        yield f"{policy.buffer_seconds:g} s" + (
            "" if policy.buffer_if_connected else " if disconnected"
        )
    if policy.report_wait:
        condition = " if a disconnect report would matter" if policy.buffer else ""
        yield f"{policy.report_wait / SECOND:g} s{condition}"


def _describe_tiers(policy: Policy) -> Iterator[str]:
    pot = "pot" if policy.grace_pot_basis == "total" else "main pot"
    lower_bound = ""
    for tier in policy.grace:
        factor = tier.turn_time_factor
        duration = f"{tier.seconds:g} s" if factor is None else f"{factor:g} x turn time"
        upper_bound = next_lower_bound = ""
        if (limit := tier.pot_below_big_blinds) is not None:
            upper_bound, next_lower_bound = f"< {limit:g}", f"≥ {limit:g}"
        elif (limit := tier.pot_at_most_big_blinds) is not None:
            upper_bound, next_lower_bound = f"≤ {limit:g}", f"> {limit:g}"
        bounds = " and ".join(filter(None, (lower_bound, upper_bound)))
        yield f"{duration} if {pot} {bounds} big blinds" if bounds else duration
        lower_bound = next_lower_bound


def _describe_grace_adjustments(policy: Policy) -> Iterator[str]:
    if policy.grace_starts_at == "disconnect":
        yield "counted from the disconnect"
    if policy.grace_uses_per_hand:
        yield f"at most {pluralize(policy.grace_uses_per_hand, 'turn')} per hand"
    if limits := ", ".join(f"{limit:g}" for limit in policy.consecutive_grace_seconds):
        yield f"at most {limits} s in consecutive disconnected turns"
    if budget := policy.budget:
        yield f"budget: {budget.seconds:g} s per {budget.per}"
        if budget.refill_every_hands:
            refill = budget.refill_seconds or budget.seconds
            yield f"refill: {refill:g} s per {pluralize(budget.refill_every_hands, 'hand')}"
