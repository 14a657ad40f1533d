"""What becomes of a turn whose player is away, is back, or is silent."""

from __future__ import annotations

from collections.abc import Mapping

from actors.policy.sentences.words import OURS, Sentence, Sentences, number, seconds, times
from statecharts.policies.policy import Policy


def time_bank(policy: Policy) -> Sentences:
    """Whose time bank runs."""
    told = {
        "always": "Part of his time to act, whether he is away or not.",
        "never": "Only the connected have theirs; for one who is away it does not run.",
        "in_grace_branch": (
            "Part of his time to act; if he is away, only where the extra time would follow."
        ),
        "with_money_in_pot": (
            "Part of his time to act; if he is away, only with money of his in the pot."
        ),
    }[policy.time_bank_while_away]
    yield Sentence(told, ("time_bank_while_away",))


def on_return(policy: Policy) -> Sentences:
    """How long he has who comes back."""
    keys = ("min_seconds_after_return", "max_seconds_after_return")
    if not policy.grace:
        yield Sentence("Who is back before his time to act is over plays on.", keys[:1])
        return
    least, most = policy.min_seconds_after_return, policy.max_seconds_after_return
    has = "Who comes back has the rest of the extra time to act"
    if most is not None and most == least:
        has = (
            f"Who comes back has {seconds(least)} more to act, whatever was left of the extra time"
        )
    elif most is not None and least:
        has += f", at least {seconds(least)} and at most {number(most)}"
    elif most is not None:
        has += f", but at most {seconds(most)}"
    elif least:
        has += f", and at least {seconds(least)}"
    yield Sentence(f"{has}.", keys)
    done = "a fold" if policy.free_check == "at_turn_end" else "a check if it is free, else a fold"
    told = f"Leaving again gives no more time than that. Who is back and does not act: {done}."
    yield Sentence(told, (OURS,))


def over(policy: Policy) -> Sentences:
    """What is done for one who does not come back."""
    time = "the extra time" if policy.grace else "the turn time"
    if policy.free_check == "never":
        told = f"Still away when {time} is over: a fold, even where a check is free."
    elif policy.free_check == "after_grace":
        told = (
            "Still away when the extra time is over: a check if it is free, else a fold. The extra "
            "time runs even if a check is free."
        )
    elif not policy.grace:
        told = "Still away when his time to act is over: a check if it is free, else a fold."
    else:
        told = (
            "A free check is taken as soon as the turn time is over, with no extra time; who faces "
            "a bet and is still away when the extra time is over is folded."
        )
    yield Sentence(told, ("free_check",))


_REASONS: Mapping[str, str] = {
    "closed": "was closed",
    "ping-timeout": "went silent",
    "background": "went because the app was put into the background",
    "kicked": "was ended by the room (kicked)",
}


def protection(policy: Policy) -> Sentences:
    """Who plays on for what he has paid."""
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
        f"Each player has it {times(uses)} at a table, until it is reset; where the game server "
        "tells how often it is left, that counts instead.",
        ("all_in_protection.uses",),
    )
    if not rule.not_for_reasons:
        return
    out = [words for name, words in _REASONS.items() if name in rule.not_for_reasons]
    real = [words for name, words in _REASONS.items() if name not in rule.not_for_reasons]
    told = (
        f"Not taken for a real one: a connection that {_either(out)}. Taken for one: a connection "
        f"that {_either([*real, 'was lost for no known reason'])}."
    )
    yield Sentence(told, ("all_in_protection.not_for_reasons",))


def _either(words: list[str]) -> str:
    *others, last = words
    return f"{', '.join(others)} or {last}" if others else last


def away_before(policy: Policy) -> Sentences:
    """Who was away before his turn began."""
    if policy.away_before_turn == "no_grace":
        told = "Who was away before his turn began and stays away gets no extra time."
        yield Sentence(told, ("away_before_turn",))
    elif policy.grace:
        yield Sentence("The same as for one who leaves during his turn.", ("away_before_turn",))


def silent(policy: Policy) -> Sentences:
    """Who is connected and does not act."""
    told = "A check if it is free, else a fold."
    if policy.connected_but_silent == "engine":
        told = (
            "Nothing is decided for one who was connected when his time was over: the game server "
            "is told, and does what it does."
        )
    yield Sentence(told, ("connected_but_silent",))


def away_status(policy: Policy) -> Sentences:
    """Who has said that he is away."""
    if policy.away_status == "not_offered":
        return
    done = "a fold" if policy.away_status == "fold" else "a check if it is free, else a fold"
    told = (
        f"Who has said that he is away is answered for at once: {done}; until he says that he is "
        "back, or acts."
    )
    yield Sentence(told, ("away_status",))
