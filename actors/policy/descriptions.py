"""Describe a policy in sentences, separating the room's published rules from assumptions."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

from statecharts.policies.fields import Advice, GraceTier
from statecharts.policies.policy import Policy, is_assumed

_BUILT_IN = "built-in"
"""Stands in for a key in sentences about behaviour that no policy can change."""


_FORMATS: Mapping[str, str] = {"cash": "cash games", "tournament": "tournaments"}

_VARIANTS: Mapping[str, str] = {
    "crazypineapple": "Crazy Pineapple",
    "crazypineapplehilo": "Crazy Pineapple Hi/Lo",
}

_REASONS: Mapping[str, str] = {
    "closed": "was closed",
    "ping-timeout": "went silent",
    "background": "went because the app was put into the background",
    "kicked": "was ended by the room (kicked)",
}


class Sentence(NamedTuple):
    """A sentence and the policy keys that it describes. Nested keys are dotted."""

    text: str
    keys: tuple[str, ...]

    def is_assumed(self, policy: Policy) -> bool:
        """Return whether this is an assumption rather than the room's published rule."""
        return _BUILT_IN in self.keys or is_assumed(policy, self.keys)


Sentences = Iterator[Sentence]


def describe_policy(policy: Policy, *, assumed: bool) -> Iterator[tuple[str, str]]:
    """Yield each heading with either its assumed or its published sentences, if it has any."""
    for heading, describe in HEADINGS.items():
        sentences = [
            sentence.text for sentence in describe(policy) if sentence.is_assumed(policy) is assumed
        ]
        if sentences:
            yield heading, " ".join(sentences)


def describe_section(heading: str, policy: Policy) -> str:
    """Return all sentences of a heading with assumptions marked, or `-` if there are none."""
    sentences = [
        f"{sentence.text.removesuffix('.')} (assumed)."
        if sentence.is_assumed(policy)
        else sentence.text
        for sentence in HEADINGS[heading](policy)
    ]
    return " ".join(sentences) or "-"


def _describe_formats(policy: Policy) -> Sentences:
    covered = [words for name, words in _FORMATS.items() if name in policy.covers_formats]
    others = [words for name, words in _FORMATS.items() if name not in policy.covers_formats]
    text = f"{' and '.join(covered).capitalize()}."
    if others:
        text += f" In {others[0]} nothing is decided: the game server does what it does."
    yield Sentence(text, ("covers_formats",))


def _describe_grace(policy: Policy) -> Sentences:
    if not policy.grace:
        yield Sentence("None.", ("grace",))
        text = "Who is away is decided for when his time to act is over, not before."
        yield Sentence(text, (_BUILT_IN,))
        return
    *steps, last = policy.grace
    text = ", ".join(f"{_tier_duration(step)} {_tier_pots(step)}" for step in steps)
    beyond = "whatever the pot" if not steps else _larger_pots(steps[-1])
    text += f"{', ' if steps else ''}{_tier_duration(last)} {beyond}."
    yield Sentence(text[0].upper() + text[1:], ("grace",))
    start = "It begins when his time to act is over."
    if policy.grace_starts_at == "disconnect":
        start = "It counts from the moment of the loss, be it before the turn."
    elif policy.buffer_seconds:
        start = "It begins when the buffer is over."
    yield Sentence(start, ("grace_starts_at",))
    if steps and policy.grace_pot_basis == "main":
        yield Sentence("Only the main pot counts, not the side pots.", ("grace_pot_basis",))
    elif steps:
        yield Sentence("Main and side pots count together.", ("grace_pot_basis",))


def _tier_duration(step: GraceTier) -> str:
    factor = step.turn_time_factor
    if factor is None:
        return _seconds(step.seconds or 0)
    short, middle, long = (_number(factor * turn) for turn in (10, 20, 30))
    often = {1.0: "once", 2.0: "twice"}.get(factor, f"{_number(factor)} times")
    return f"{often} the turn time ({short}, {middle} or {long} seconds for turns of 10, 20 or 30)"


def _tier_pots(step: GraceTier) -> str:
    limit, is_within = step.bound or (0.0, False)
    return f"in a pot {'of up to' if is_within else 'below'} {_number(limit)} big blinds"


def _larger_pots(step: GraceTier) -> str:
    limit, is_within = step.bound or (0.0, False)
    return "in a larger one" if is_within else f"in one of {_number(limit)} big blinds or more"


def _describe_budget(policy: Policy) -> Sentences:
    rule = policy.budget
    if rule is None:
        return
    yield Sentence(
        f"{_seconds(rule.seconds)} of extra time for all his turns. "
        "What one leaves stays for the next.",
        ("budget.seconds",),
    )
    per = {
        "hand": "It is for one hand, at one table.",
        "session": "It is for one table, until he leaves his seat.",
        "table": "It is for one table, also if he leaves it and comes back.",
    }[rule.per]
    yield Sentence(per, ("budget.per",))
    counts = "his loss" if policy.grace_starts_at == "disconnect" else "where the extra time begins"
    taken = (
        f"A turn takes of it the time from {counts} until the turn is over, at most the extra time."
    )
    yield Sentence(taken, ("grace_starts_at",))
    yield Sentence("Who is back before his time to act is over uses nothing.", (_BUILT_IN,))
    every = rule.refill_every_hands
    if every is None:
        yield Sentence("What is used does not come back.", ("budget.refill_every_hands",))
        return
    much = "all of it comes"
    if rule.refill_seconds is not None:
        much = f"{_seconds(rule.refill_seconds)} come{'s' if rule.refill_seconds == 1 else ''}"
    hands = "each hand" if every == 1 else f"{every} hands"
    back = f"After {hands} {much} back, never more than {_seconds(rule.seconds)}."
    yield Sentence(back, ("budget.refill_every_hands", "budget.refill_seconds"))
    yield Sentence(
        "The hands count from when he used some of it, those that he played.", (_BUILT_IN,)
    )


def _describe_grace_limits(policy: Policy) -> Sentences:
    if (maximum := policy.grace_uses_per_turn) is not None:
        text = (
            f"He may be away in it {_times(maximum)} in one turn; "
            "who leaves once more is decided for."
        )
        yield Sentence(text, ("grace_uses_per_turn",))
    if (maximum := policy.grace_uses_per_hand) is not None:
        turns = "one turn" if maximum == 1 else f"{maximum} turns"
        text = f"In a hand he has it in {turns} at the most."
        yield Sentence(text, ("grace_uses_per_hand",))


def _describe_buffer(policy: Policy) -> Sentences:
    if not policy.grace or not policy.buffer_seconds:
        return
    text = f"{_seconds(policy.buffer_seconds)} between turn time and extra time."
    yield Sentence(text, ("buffer_seconds",))
    why = "In it the news of a loss or a return that was on its way still arrives"
    if policy.buffer_for == "everyone":
        why += "; also for one who seems connected, since his loss may not be known yet."
    else:
        why += "; it is only for those known to be away."
    yield Sentence(why, ("buffer_for",))


def _describe_grace_eligibility(policy: Policy) -> Sentences:
    if not policy.grace:
        return
    if policy.grace_eligibility == "nothing":
        yield Sentence("Not needed for the extra time.", ("grace_eligibility",))
        return
    needed = "a chip of his, blinds and antes included"
    if policy.grace_eligibility == "voluntary_chip":
        needed = (
            "a chip that he put in of his own will; blinds, antes and other forced bets do not "
            "count (where the game server does not tell which were forced, any chip does)"
        )
    # Rooms often require money in the pot without defining which bets count.
    is_explicit = "grace_eligibility" in policy.model_fields_set
    yield Sentence(
        "Needed for the extra time.", ("grace",) if is_explicit else ("grace_eligibility",)
    )
    yield Sentence(f"What counts is {needed}.", ("grace_eligibility",))
    at_once = "a fold" if policy.free_check == "never" else "a check if it is free, else a fold"
    without = f"Without it: {at_once}, when his time to act is over."
    yield Sentence(without, ("grace_eligibility", "free_check"))


def _describe_time_bank(policy: Policy) -> Sentences:
    text = {
        "always": "Part of his time to act, whether he is away or not.",
        "never": "Only the connected have theirs; for one who is away it does not run.",
        "if_grace_eligible": (
            "Part of his time to act; if he is away, only where the extra time would follow."
        ),
        "with_money_in_pot": (
            "Part of his time to act; if he is away, only with money of his in the pot."
        ),
    }[policy.time_bank_while_disconnected]
    yield Sentence(text, ("time_bank_while_disconnected",))


def _describe_reconnect(policy: Policy) -> Sentences:
    keys = ("min_seconds_after_return", "max_seconds_after_return")
    if not policy.grace:
        yield Sentence("Who is back before his time to act is over plays on.", keys[:1])
        return
    minimum, maximum = policy.min_seconds_after_return, policy.max_seconds_after_return
    has = "Who comes back has the rest of the extra time to act"
    if maximum is not None and maximum == minimum:
        has = (
            f"Who comes back has {_seconds(minimum)} more to act, "
            "whatever was left of the extra time"
        )
    elif maximum is not None and minimum:
        has += f", at least {_seconds(minimum)} and at most {_number(maximum)}"
    elif maximum is not None:
        has += f", but at most {_seconds(maximum)}"
    elif minimum:
        has += f", and at least {_seconds(minimum)}"
    yield Sentence(f"{has}.", keys)
    done = "a fold" if policy.free_check == "at_turn_end" else "a check if it is free, else a fold"
    text = f"Leaving again gives no more time than that. Who is back and does not act: {done}."
    yield Sentence(text, (_BUILT_IN,))


def _describe_expiry(policy: Policy) -> Sentences:
    time = "the extra time" if policy.grace else "the turn time"
    if policy.free_check == "never":
        text = f"Still away when {time} is over: a fold, even where a check is free."
    elif policy.free_check == "after_grace":
        text = (
            "Still away when the extra time is over: a check if it is free, else a fold. The extra "
            "time runs even if a check is free."
        )
    elif not policy.grace:
        text = "Still away when his time to act is over: a check if it is free, else a fold."
    else:
        text = (
            "A free check is taken as soon as the turn time is over, with no extra time; who faces "
            "a bet and is still away when the extra time is over is folded."
        )
    yield Sentence(text, ("free_check",))


def _describe_all_in_protection(policy: Policy) -> Sentences:
    rule = policy.all_in_protection
    if rule is None:
        yield Sentence("None.", ("all_in_protection",))
        return
    whole = ("all_in_protection",)
    why = "of a real disconnection" if rule.not_for_reasons else "he is away"
    yield Sentence(
        f"Who would be folded to a bet because {why}, has money in the pot and has protection left "
        "is all in with what he has paid, and plays on for that part of the pot. It is finite, and "
        "can be reset.",
        whole,
    )
    uses = rule.uses
    yield Sentence(
        f"Each player has it {_times(uses)} at a table, until it is reset; where the game server "
        "tells how often it is left, that counts instead.",
        ("all_in_protection.uses",),
    )
    if not rule.not_for_reasons:
        return
    out = [words for name, words in _REASONS.items() if name in rule.not_for_reasons]
    real = [words for name, words in _REASONS.items() if name not in rule.not_for_reasons]
    text = (
        f"Not taken for a real one: a connection that {_either(out)}. Taken for one: a connection "
        f"that {_either([*real, 'was lost for no known reason'])}."
    )
    yield Sentence(text, ("all_in_protection.not_for_reasons",))


def _describe_disconnect_before_turn(policy: Policy) -> Sentences:
    if policy.disconnected_before_turn == "no_grace":
        text = "Who was away before his turn began and stays away gets no extra time."
        yield Sentence(text, ("disconnected_before_turn",))
    elif policy.grace:
        yield Sentence(
            "The same as for one who leaves during his turn.", ("disconnected_before_turn",)
        )


def _describe_connected_timeout(policy: Policy) -> Sentences:
    text = "A check if it is free, else a fold."
    if policy.on_connected_timeout == "engine":
        text = (
            "Nothing is decided for one who was connected when his time was over: the game server "
            "is told, and does what it does."
        )
    yield Sentence(text, ("on_connected_timeout",))


def _describe_away_status(policy: Policy) -> Sentences:
    if policy.away_status == "not_offered":
        return
    done = "a fold" if policy.away_status == "fold" else "a check if it is free, else a fold"
    text = (
        f"Who has said that he is away is answered for at once: {done}; until he says that he is "
        "back, or acts."
    )
    yield Sentence(text, ("away_status",))


def _describe_discards(policy: Policy) -> Sentences:
    what = "the card that was chosen goes, else the rightmost"
    key = ("covers_discards",)
    if not policy.covers_discards:
        text = f"Decided only where the game server does not name the game: then {what}."
        yield Sentence(text, key)
        return
    named = " and ".join(_VARIANTS.get(item, item) for item in policy.covers_discards)
    yield Sentence(f"In {named}, when the time is over, {what}.", key)
    yield Sentence("Also where the game server does not name the game.", (_BUILT_IN,))


def _describe_bring_ins_and_draws(policy: Policy) -> Sentences:
    if policy.covers_bring_ins:
        yield Sentence("A bring-in is posted when the time is over.", ("covers_bring_ins",))
    if policy.covers_draws:
        yield Sentence("Who does not draw in time stands pat.", ("covers_draws",))


def _describe_advice(policy: Policy) -> Sentences:
    if not policy.advice:
        text = "He keeps his seat, and his blinds go on; the game server is told nothing."
        yield Sentence(text, ("advice",))
    for item in policy.advice:
        yield Sentence(_advice_text(item), ("advice",))


def _advice_text(advice: Advice) -> str:
    what = "he should sit out" if advice.advise == "sit_out" else "his seat should be given away"
    if advice.at_most_seconds is not None:
        what += f", for {_minutes_or_seconds(advice.at_most_seconds)} at the most"
    elif advice.advise == "sit_out":
        what += " until he is back"
    if advice.when == "hand_end":
        what += ", from the end of the hand on"
    if advice.after_decisions is not None:
        count = advice.after_decisions
        after = "a decision" if count == 1 else f"{count} decisions"
    else:
        count = advice.after_hands or 0
        after = "a decision in a hand" if count == 1 else f"decisions in {count} hands"
    return f"After {after} made while he was away the game server is told that {what}."


def _describe_storm(policy: Policy) -> Sentences:
    rule = policy.storm
    text = (
        f"If {rule.at_least_players} players or more, and more than {_number(rule.share * 100)} "
        "percent of those on turn (of all, or of those connected through one gateway), are lost "
        f"within {_seconds(rule.within_seconds)}, the game server is told of it"
    )
    if rule.hold_seconds:
        text += (
            ", and what would be decided for those who are away is held until "
            f"{_seconds(rule.hold_seconds)} after that, once in a turn."
        )
    else:
        text += "; it changes no decision."
    yield Sentence(
        text,
        ("storm.share", "storm.within_seconds", "storm.at_least_players", "storm.hold_seconds"),
    )


def _number(value: float) -> str:
    return str(int(value)) if value == int(value) else repr(value)


def _seconds(value: float) -> str:
    return f"{_number(value)} second{'' if value == 1 else 's'}"


def _times(count: int) -> str:
    return {1: "once", 2: "twice"}.get(count, f"{count} times")


def _either(words: list[str]) -> str:
    *others, last = words
    return f"{', '.join(others)} or {last}" if others else last


def _minutes_or_seconds(value: float) -> str:
    minutes = value / 60
    if minutes <= 1 or minutes != int(minutes):
        return _seconds(value)
    return f"{int(minutes)} minutes"


HEADINGS: Mapping[str, Callable[[Policy], Sentences]] = {
    "Games": _describe_formats,
    "Extra time": _describe_grace,
    "Budget": _describe_budget,
    "Limits": _describe_grace_limits,
    "Buffer": _describe_buffer,
    "Money in the pot": _describe_grace_eligibility,
    "Time bank": _describe_time_bank,
    "On return": _describe_reconnect,
    "When it is over": _describe_expiry,
    "All-in protection": _describe_all_in_protection,
    "Away before the turn": _describe_disconnect_before_turn,
    "Connected but silent": _describe_connected_timeout,
    "Says he is away": _describe_away_status,
    "Discards": _describe_discards,
    "Bring-ins and draws": _describe_bring_ins_and_draws,
    "Afterwards": _describe_advice,
    "Many at once": _describe_storm,
}
"""The sections of a description, in display order."""
