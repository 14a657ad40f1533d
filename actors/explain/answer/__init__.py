"""Explain in plain English how a turn ended.

The explanation is for the operator's staff, and `reply` writes the one for the player. The module
`ending` defines the terms *at the table*, *closing*, *shadow turn* and *left to the engine*.

An explanation is a list of sentences, and depends only on the turn's `Story`.
`explain_sentences` puts them in order. Each module of this package answers some questions:

- `outcome`: What happened at the table? Whose timer applied? Did the engine receive the decision?
- `presence`: Was the player connected? What was reported too late?
- `timing`: How much time did the player get?

A `describe_*` function yields no sentence if its subject did not arise. Every sentence must be
true of what happened at the table, which `tests/property/test_explanations.py` checks. So keep to
these rules:

- The service only decides, and the engine acts. The service's deadlines and rule explain a turn
  only if the table waited for them (`Ending.awaited_decision`).
- Queue order decides whether an event was in time. An event's arrival is when the worker took it
  from the queue. If the event's timestamp differs from its arrival, give both times, because most
  complaints concern that gap.
- A disconnect is dated at the last answer to a ping, and the connection may have lasted longer. So
  write that the connection ended *after* the time that `find_last_contact` returns.
- Take totals from the record's `facts`, because a long timeline omits entries.
"""

from collections.abc import Iterator

from actors.explain.answer import outcome, presence, timing
from actors.explain.ending import How
from actors.explain.story import Story
from statecharts.base.formatting import escape_unprintable


def explain_outcome(story: Story) -> str:
    """Return the result of `explain_sentences` as one paragraph."""
    return " ".join(explain_sentences(story))


def explain_sentences(
    story: Story, *, is_simulated: bool = False, is_provisional: bool = False
) -> list[str]:
    """Explain the outcome of a turn.

    Args:
        story: The turn.
        is_simulated: Whether the console has simulated the turn. If so, the sentences about the
            engine's confirmation, and about the extra time that the report counts, are left out.
        is_provisional: Whether the record of the turn's closing may still be on its way.

    Returns:
        Sentences that are safe to print. The first states what happened at the table, which is
        not the service's decision if the engine closed the turn in another way.
    """
    ending = story.ending
    decision = ending.awaited_decision

    headline, *ending_details = [
        *outcome.describe_replay(story),
        *outcome.describe_ending(story, is_simulated=is_simulated),
    ]
    sentences = [headline]
    sentences += outcome.describe_reused_ids(story)
    sentences += ending_details
    sentences += outcome.describe_restart(story)
    sentences += outcome.describe_earlier_turn(story)

    if ending.is_engine_timed:
        if ending.how is How.UNCOVERED and not is_simulated:
            sentences.append("The engine has not reported how it ended.")
        sentences += _explain_engine_timed(story)
    else:
        sentences += _explain_service_timed(story)

    sentences += outcome.describe_replaced_policy(story)
    sentences += timing.describe_outages(story)
    sentences += timing.describe_fault(story)
    sentences += timing.describe_time_bank(story)
    if not is_simulated:
        sentences += timing.describe_extra_time(story)
    if decision:
        sentences += outcome.describe_delivery(story, decision)
        if not is_simulated:
            sentences += outcome.describe_confirmation(ending, is_provisional=is_provisional)
    if ending.decision or ending.how in {How.ENGINE, How.FALLBACK}:
        sentences += presence.describe_unobserved(story)
    return [escape_unprintable(sentence) for sentence in sentences]


def _explain_engine_timed(story: Story) -> Iterator[str]:
    """Explain a turn that the engine timed. The service's deadlines did not apply, so omit them."""
    yield from outcome.describe_engine_timer(story.ending)
    yield from outcome.describe_adjustments(story)
    yield from presence.describe_interruptions(story)
    yield from presence.describe_presence_at_closing(story)
    yield from presence.describe_uncertain_disconnect(story)
    yield from outcome.describe_unreported_card(story.ending)
    yield from outcome.describe_comparison(story)


def _explain_service_timed(story: Story) -> Iterator[str]:
    """Explain a turn in which the policy's deadlines applied."""
    if decision := story.ending.awaited_decision:
        yield from outcome.describe_denied_protection(decision)
        yield from outcome.describe_unmatched_choice(story)
        yield from outcome.describe_uncounted_choice(story)
        yield from presence.describe_presence_at_deadline(story)
        yield from presence.describe_late_change(story, decision)
        yield from presence.describe_uncertain_disconnect(story)
        yield from timing.describe_wait(story, decision)
    elif story.ending.decision is None:
        yield from presence.describe_backlog(story)
        yield from presence.describe_late_report(story)
    yield from timing.describe_grace_period(story)
    yield from timing.describe_postponements(story)
