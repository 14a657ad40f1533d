"""Explain in plain English how a turn ended.

The explanation is for the operator's staff, and `reply` writes the one for the player. The module
`ending` defines the terms *at the table*, *closing*, *shadow turn* and *left to the engine*.

An explanation is a list of sentences, and depends only on the turn's audit record.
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

from __future__ import annotations

from collections.abc import Iterator

from actors.contract.audit import TurnData
from actors.explain.answer import outcome, presence, timing
from actors.explain.ending import Ending, How, find_ending
from statecharts.base.formatting import escape_unprintable


def explain_outcome(data: TurnData) -> str:
    """Return the result of `explain_sentences` as one paragraph."""
    return " ".join(explain_sentences(data))


def explain_sentences(data: TurnData, *, is_simulated: bool = False) -> list[str]:
    """Explain the outcome of a turn.

    Args:
        data: The `data` of the turn's audit record.
        is_simulated: Whether the console has simulated the turn. If so, the sentences about the
            engine's confirmation, and about the extra time that the report counts, are left out.

    Returns:
        Sentences that are safe to print. The first states what happened at the table, which is
        not the service's decision if the engine closed the turn in another way.
    """
    ending = find_ending(data["entries"])
    decision = ending.awaited_decision

    headline, *ending_details = [
        *outcome.describe_replay(data),
        *outcome.describe_ending(data, ending),
    ]
    sentences = [headline]
    sentences += outcome.describe_reused_ids(data)
    sentences += ending_details
    sentences += outcome.describe_replayed_fold(data)

    if ending.is_engine_timed:
        if ending.how is How.UNCOVERED and not is_simulated:
            sentences.append("The engine has not reported how it ended.")
        sentences += _explain_engine_timed(data, ending)
    else:
        sentences += _explain_service_timed(data, ending)

    sentences += outcome.describe_replaced_policy(data)
    sentences += timing.describe_outages(data, ending)
    sentences += timing.describe_impairment(data, ending)
    sentences += timing.describe_time_bank(data, ending)
    if not is_simulated:
        sentences += timing.describe_extra_time(data, ending)
    if decision:
        sentences += outcome.describe_delivery(data, decision, ending)
        if not is_simulated:
            sentences += outcome.describe_confirmation(ending)
    if ending.decision or ending.how in {How.ENGINE, How.FALLBACK}:
        sentences += presence.describe_unobserved(data)
    return [escape_unprintable(sentence) for sentence in sentences]


def _explain_engine_timed(data: TurnData, ending: Ending) -> Iterator[str]:
    """Explain a turn that the engine timed. The service's deadlines did not apply, so omit them."""
    yield from outcome.describe_engine_timer(ending)
    yield from outcome.describe_adjustments(data, ending)
    yield from presence.describe_interruptions(data, ending)
    yield from presence.describe_presence_at_closing(data, ending)
    yield from presence.describe_uncertain_disconnect(data, ending)
    yield from outcome.describe_unreported_card(ending)
    yield from outcome.describe_comparison(data)


def _explain_service_timed(data: TurnData, ending: Ending) -> Iterator[str]:
    """Explain a turn in which the policy's deadlines applied."""
    late_disconnect = list(presence.describe_late_disconnects(data))
    if decision := ending.awaited_decision:
        yield from outcome.describe_denied_protection(decision)
        yield from outcome.describe_unmatched_choice(data)
        yield from outcome.describe_uncounted_choice(data, ending)
        if late_disconnect:
            # The late report shows that the presence known at the decision was wrong, so describe
            # the report instead of that presence.
            yield from late_disconnect
        else:
            yield from presence.describe_presence_at_deadline(data, decision)
        yield from presence.describe_late_change(
            data, decision, has_late_disconnect=bool(late_disconnect)
        )
        yield from presence.describe_uncertain_disconnect(data, ending)
        yield from timing.describe_wait(data, decision)
    elif ending.decision is None:
        yield from presence.describe_backlog(data, ending)
        yield from late_disconnect
    yield from timing.describe_grace_period(data, ending)
    yield from timing.describe_postponements(data, ending)
