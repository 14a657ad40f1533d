"""The text of a diagram, with a policy's own conditions, durations and thresholds."""

from collections.abc import Iterator, Mapping

from statecharts.base.states import PRESENCE_TRIGGERS, State, Trigger
from statecharts.base.time import SECOND
from statecharts.effects import timeouts
from statecharts.guards.timeouts import Bet, ConnectedBuffer, Decider, Grace, GraceUses, Player
from statecharts.model.transitions import Condition, Guard, Transition
from statecharts.policies.policy import Policy
from statecharts.policies.rules import Rule

_TIMER_NAMES = {Trigger.DEADLINE: "timeout", Trigger.AWAY_TIMER: "marked away"}
_DISCARDS = {Rule.CHOSEN_CARD: "discard it", Rule.RIGHTMOST_CARD: "discard rightmost"}


def describe_event(trigger: Trigger, guard: Guard) -> tuple[str, Guard]:
    """Return the name of an event, and the part of the guard that the name does not imply."""
    if trigger in PRESENCE_TRIGGERS and Player in guard:
        name = "reconnect" if Player.CONNECTED in guard[Player] else "disconnect"
        return name, {key: accepted for key, accepted in guard.items() if key is not Player}
    return _TIMER_NAMES.get(trigger, trigger.value), guard


def describe_action(transition: Transition) -> str:
    """Return the action of a transition, or an empty string if its target state says enough."""
    if transition.decision:
        action, rule = transition.decision
        return _DISCARDS.get(rule, action.value.replace("_", " "))
    if transition.effect is timeouts.end_grace:
        return "end grace period"
    if transition.redispatch:
        return "start the new turn"
    if (transition.trigger, transition.target) == (Trigger.DEADLINE, State.IDLE):
        return "leave to engine"
    return ""


def describe_guard(guard: Guard, policy: Policy | None) -> str:
    """Return a guard as a comma-separated list of terms that must all hold."""
    policy_terms = _policy_terms(policy, guard) if policy else {}
    terms: list[str] = []
    for condition, accepted in guard.items():
        texts = [", ".join(policy_terms.get(value, [value.value])) for value in accepted]
        if len(accepted) == 1:
            terms += texts[0].split(", ")
        elif condition is Grace and set(accepted) == _reasons_for_no_grace(policy):
            terms.append("no grace period")
        else:
            terms.append(" or ".join(f"({text})" if "," in text else text for text in texts))
    return ", ".join(dict.fromkeys(filter(None, terms)))


def describe_timer(state: State, policy: Policy) -> Iterator[str]:
    """Yield the lines that say how long a state lasts, if the policy determines that."""
    if state is State.BUFFER:
        yield from _describe_buffer(policy)
    elif state is State.DISCONNECTION_GRACE:
        yield from _describe_tiers(policy)
        yield from _describe_grace_adjustments(policy)
    elif state is State.RETURNED:
        minimum, maximum = policy.min_seconds_after_return, policy.max_seconds_after_return
        if minimum == maximum:
            yield f"{minimum:g} s from the first reconnect"
            return
        yield "until the grace period ends"
        if minimum:
            yield f"at least {minimum:g} s from the first reconnect"
        if maximum:
            yield f"at most {maximum:g} s from the first reconnect"


def describe_settings(state: State, policy: Policy) -> Iterator[str]:
    """Yield the other policy settings that affect a state."""
    if state is State.IDLE:
        yield f"covers {' and '.join(policy.covers_formats)} games"
    elif state is State.DISCARDING:
        yield f"if the variant is {_either(*policy.covers_discards, 'not specified')}"
    elif state is State.TIME_BANK:
        eligibility = ", ".join(_eligibility_terms(policy))
        availability = {
            "if_grace_eligible": f"only if {eligibility}" if eligibility else "in betting turns",
            "with_money_in_pot": f"only with {_money_in_pot(policy)}",
        }.get(policy.time_bank_while_disconnected, policy.time_bank_while_disconnected)
        yield f"available when disconnected: {availability}"
    elif state is State.AUTO_ACTION:
        if protection := policy.all_in_protection:
            reasons = ", ".join(protection.not_for_reasons)
            exceptions = f"; excluded disconnect reasons: {reasons}" if reasons else ""
            yield f"all-in protection: {_count(protection.uses, 'use')}{exceptions}"
        for advice in policy.advice:
            unit = "missed hand" if advice.after_hands else "missed turn"
            threshold = _count(advice.after_hands or advice.after_decisions or 0, unit)
            when = ", at the end of the hand" if advice.when == "hand_end" else ""
            limit = f", for up to {advice.at_most_seconds:g} s" if advice.at_most_seconds else ""
            yield f"advise {advice.advise} after {threshold}{when}{limit}"


def _policy_terms(policy: Policy, guard: Guard) -> Mapping[Condition, list[str]]:
    """Spell out the conditions whose meaning depends on the policy. Empty terms always hold."""
    eligible = _eligibility_terms(policy)
    needs_bet = policy.free_check == "at_turn_end"
    can_forfeit = policy.disconnected_before_turn != "same"
    not_forfeited = "was connected this turn" if can_forfeit else ""
    forfeited = "disconnected all turn" if can_forfeit else ""
    grace_left = "grace left" if Grace.USED_UP.is_enabled(policy, State.ACTING) else ""
    no_money = {
        "any_chip": "nothing in the pot",
        "voluntary_chip": "no voluntary bet in the pot",
        "nothing": "",
    }[policy.grace_eligibility]
    # With `free_check: at_turn_end`, being able to check already rules out a grace period.
    # Other policies that offer one deny it for a further reason, which the label must name.
    denied = _either(no_money, forfeited) if policy.grace and not needs_bet else ""
    benefits = [[*eligible, grace_left] if grace_left else eligible] if policy.grace else []
    if policy.all_in_protection:
        benefits.append(["all-in protection available"])
    if policy.storm.hold_seconds:
        benefits.append(["storm hold"])
    buffer = benefits[0] if len(benefits) == 1 else ["a disconnect would give time or protection"]
    if not policy.report_wait:
        buffer, no_buffer = [*eligible, grace_left, "just reconnected"], ["no minimum time owed"]
    elif benefits != [eligible]:
        no_buffer = ["a disconnect would give no time or protection"]
    elif not needs_bet or guard.get(Bet) == (Bet.FACING,):
        no_buffer = [*(value.value for value in guard.get(Bet, ())), no_money]
    else:
        no_buffer = ["can check" if Bet in guard else _either("can check", no_money)]
    grace_uses = _count(policy.grace_uses_per_turn or 0, "disconnect")
    return {
        Grace.ELIGIBLE: [*eligible, not_forfeited, grace_left],
        Grace.USED_UP: [*eligible, not_forfeited, "grace used up"],
        Grace.CAN_CHECK: ["can check", denied],
        Grace.CHECK_FORBIDDEN: ["nothing to call", denied],
        Grace.NOTHING_IN_POT: ["facing a bet", no_money],
        Grace.DISCONNECTED_BEFORE_TURN: ["facing a bet", *eligible, forfeited],
        Grace.NOT_OFFERED: ["facing a bet"],
        ConnectedBuffer.APPLIES: buffer,
        ConnectedBuffer.SKIPPED: no_buffer,
        Decider.SERVICE: ["disconnected"],
        Decider.ENGINE: ["connected"],
        GraceUses.REMAINING: [f"within limit of {grace_uses}"],
        GraceUses.EXHAUSTED: [f"over limit of {grace_uses}"],
    }


def _eligibility_terms(policy: Policy) -> list[str]:
    terms = ["facing a bet"] if policy.free_check == "at_turn_end" else []
    if policy.grace_eligibility != "nothing":
        terms.append(_money_in_pot(policy))
    return terms


def _money_in_pot(policy: Policy) -> str:
    is_voluntary = policy.grace_eligibility == "voluntary_chip"
    return "voluntary bet in the pot" if is_voluntary else "money in the pot"


def _reasons_for_no_grace(policy: Policy | None) -> set[Grace]:
    return set(Grace.possible(State.ACTING, Trigger.DEADLINE, policy)) - {Grace.ELIGIBLE}


def _describe_buffer(policy: Policy) -> Iterator[str]:
    if policy.buffer == policy.report_wait:
        yield f"{policy.buffer_seconds:g} s"
        return
    if policy.buffer:
        yield f"{policy.buffer_seconds:g} s if disconnected"
    if policy.report_wait:
        yield f"{policy.report_wait / SECOND:g} s wait for a disconnect report"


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
        yield f"at most {_count(policy.grace_uses_per_hand, 'turn')} per hand"
    if limits := ", ".join(f"{limit:g}" for limit in policy.consecutive_grace_seconds):
        yield f"at most {limits} s in consecutive disconnected turns"
    if budget := policy.budget:
        yield f"budget: {budget.seconds:g} s per {budget.per}"
        if budget.refill_every_hands:
            refill = budget.refill_seconds or budget.seconds
            yield f"refill: {refill:g} s per {_count(budget.refill_every_hands, 'hand')}"
    if (storm := policy.storm).hold_seconds:
        yield (
            f"storm hold: up to {storm.hold_seconds:g} s if over {storm.share * 100:g}% of players "
            f"(at least {storm.at_least_players}) disconnect within {storm.within_seconds:g} s"
        )


def _either(*terms: str) -> str:
    return " or ".join(filter(None, terms))


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"
