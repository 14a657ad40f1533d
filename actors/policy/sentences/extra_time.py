"""How much extra time one has who is away, when it begins, and what he needs for it."""

from __future__ import annotations

from actors.policy.sentences.words import OURS, Sentence, Sentences, number, seconds, times
from statecharts.policies.fields import GraceStep
from statecharts.policies.policy import Policy


def extra_time(policy: Policy) -> Sentences:
    """The ladder, and from when it counts."""
    if not policy.grace:
        yield Sentence("None.", ("grace",))
        told = "Who is away is decided for when his time to act is over, not before."
        yield Sentence(told, (OURS,))
        return
    *steps, last = policy.grace
    told = ", ".join(f"{_lasts(step)} {_pot(step)}" for step in steps)
    beyond = "whatever the pot" if not steps else _beyond(steps[-1])
    told += f"{', ' if steps else ''}{_lasts(last)} {beyond}."
    yield Sentence(told[0].upper() + told[1:], ("grace",))
    start = "It begins when his time to act is over."
    if policy.grace_counts_from == "loss":
        start = "It counts from the moment of the loss, be it before the turn."
    elif policy.buffer_seconds:
        start = "It begins when the buffer is over."
    yield Sentence(start, ("grace_counts_from",))
    if steps and policy.pot_that_counts == "main":
        yield Sentence("Only the main pot counts, not the side pots.", ("pot_that_counts",))
    elif steps:
        yield Sentence("Main and side pots count together.", ("pot_that_counts",))


def _lasts(step: GraceStep) -> str:
    factor = step.turn_time_factor
    if factor is None:
        return seconds(step.seconds or 0)
    short, middle, long = (number(factor * turn) for turn in (10, 20, 30))
    often = {1.0: "once", 2.0: "twice"}.get(factor, f"{number(factor)} times")
    return f"{often} the turn time ({short}, {middle} or {long} seconds for turns of 10, 20 or 30)"


def _pot(step: GraceStep) -> str:
    limit, is_within = step.bound or (0.0, False)
    return f"in a pot {'of up to' if is_within else 'below'} {number(limit)} big blinds"


def _beyond(step: GraceStep) -> str:
    """Tell which pots are beyond a step."""
    limit, is_within = step.bound or (0.0, False)
    return "in a larger one" if is_within else f"in one of {number(limit)} big blinds or more"


def budget(policy: Policy) -> Sentences:
    """How much there is for all turns, and how it comes back."""
    rule = policy.budget
    if rule is None:
        return
    yield Sentence(
        f"{seconds(rule.seconds)} of extra time for all his turns. What one leaves stays for the "
        "next.",
        ("budget.seconds",),
    )
    per = {
        "hand": "It is for one hand, at one table.",
        "session": "It is for one table, until he leaves his seat.",
        "table": "It is for one table, also if he leaves it and comes back.",
    }[rule.per]
    yield Sentence(per, ("budget.per",))
    counts = "his loss" if policy.grace_counts_from == "loss" else "where the extra time begins"
    taken = (
        f"A turn takes of it the time from {counts} until the turn is over, at most the extra time."
    )
    yield Sentence(taken, ("grace_counts_from",))
    yield Sentence("Who is back before his time to act is over uses nothing.", (OURS,))
    every = rule.refill_every_hands
    if every is None:
        yield Sentence("What is used does not come back.", ("budget.refill_every_hands",))
        return
    much = "all of it comes"
    if rule.refill_seconds is not None:
        much = f"{seconds(rule.refill_seconds)} come{'s' if rule.refill_seconds == 1 else ''}"
    hands = "each hand" if every == 1 else f"{every} hands"
    back = f"After {hands} {much} back, never more than {seconds(rule.seconds)}."
    yield Sentence(back, ("budget.refill_every_hands", "budget.refill_seconds"))
    yield Sentence("The hands count from when he used some of it, those that he played.", (OURS,))


def uses(policy: Policy) -> Sentences:
    """How often he may have it."""
    if (most := policy.grace_uses_per_turn) is not None:
        told = (
            f"He may be away in it {times(most)} in one turn; who leaves once more is decided for."
        )
        yield Sentence(told, ("grace_uses_per_turn",))
    if (most := policy.grace_uses_per_hand) is not None:
        turns = "one turn" if most == 1 else f"{most} turns"
        told = f"In a hand he has it in {turns} at the most."
        yield Sentence(told, ("grace_uses_per_hand",))


def buffer(policy: Policy) -> Sentences:
    """The time between turn time and extra time."""
    if not policy.grace or not policy.buffer_seconds:
        return
    told = f"{seconds(policy.buffer_seconds)} between turn time and extra time."
    yield Sentence(told, ("buffer_seconds",))
    why = "In it the news of a loss or a return that was on its way still arrives"
    if policy.buffer_for == "everyone":
        why += "; also for one who seems connected, since his loss may not be known yet."
    else:
        why += "; it is only for those known to be away."
    yield Sentence(why, ("buffer_for",))


def money(policy: Policy) -> Sentences:
    """What of his must be in the pot."""
    if not policy.grace:
        return
    if policy.grace_needs == "nothing":
        yield Sentence("Not needed for the extra time.", ("grace_needs",))
        return
    needed = "a chip of his, blinds and antes included"
    if policy.grace_needs == "voluntary_chip":
        needed = (
            "a chip that he put in of his own will; blinds, antes and other forced bets do not "
            "count (where the game server does not tell which were forced, any chip does)"
        )
    # That it is needed is often told, and what counts as such is not.
    is_told = "grace_needs" in policy.model_fields_set
    yield Sentence("Needed for the extra time.", ("grace",) if is_told else ("grace_needs",))
    yield Sentence(f"What counts is {needed}.", ("grace_needs",))
    at_once = "a fold" if policy.free_check == "never" else "a check if it is free, else a fold"
    without = f"Without it: {at_once}, when his time to act is over."
    yield Sentence(without, ("grace_needs", "free_check"))
