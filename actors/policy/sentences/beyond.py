"""What reaches beyond one turn: advice to the game server, and many who are lost at once."""

from __future__ import annotations

from actors.policy.sentences.words import Sentence, Sentences, number, seconds
from statecharts.policies.fields import Advice
from statecharts.policies.policy import Policy


def advice(policy: Policy) -> Sentences:
    """What the game server is told to do with his seat."""
    if not policy.advice:
        told = "He keeps his seat, and his blinds go on; the game server is told nothing."
        yield Sentence(told, ("advice",))
    for one in policy.advice:
        yield Sentence(_advised(one), ("advice",))


def _advised(advice: Advice) -> str:
    what = "he should sit out" if advice.advise == "sit_out" else "his seat should be given away"
    if advice.at_most_seconds is not None:
        what += f", for {_long(advice.at_most_seconds)} at the most"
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


def _long(value: float) -> str:
    minutes = value / 60
    if minutes <= 1 or minutes != int(minutes):
        return seconds(value)
    return f"{int(minutes)} minutes"


def storm(policy: Policy) -> Sentences:
    """When it is one, and what then."""
    rule = policy.storm
    told = (
        f"If {rule.at_least_players} players or more, and more than {number(rule.share * 100)} "
        "percent of those on turn (of all, or of those connected through one gateway), are lost "
        f"within {seconds(rule.within_seconds)}, the game server is told of it"
    )
    if rule.hold_seconds:
        told += (
            ", and what would be decided for those who are away is held until "
            f"{seconds(rule.hold_seconds)} after that, once in a turn."
        )
    else:
        told += "; it changes no decision."
    yield Sentence(
        told,
        ("storm.share", "storm.within_seconds", "storm.at_least_players", "storm.hold_seconds"),
    )
