"""The operator's report: whether the policy works, and who gains most by disconnecting.

`actors.archive.report` computes the figures.

In a *shadow turn*, the engine runs its own timer, and the service only records what the policy
would have done (see `actors.timeline.shadow`). All other turns are *live*. In this module, *cut
off* means that the engine's timer ended a shadow turn before the policy would have. It has nothing
to do with a gateway's failure. The module `facts` defines *extra time* and *free time*.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

Rows = list[dict[str, Any]]


@dataclass(frozen=True)
class ShadowReport:
    """How the engines' own timeouts in shadow turns compare with the policy.

    Attributes:
        summary: The main figures as sentences, the most important first.
        turns: The number of shadow turns that the policy covers.
        uncovered: The number of other shadow turns, whose timeouts the service does not record.
        timeouts: The number of timeouts compared, which is the sum of the next three.
        same_action: The timeouts at which the policy would have taken the same action, or would
            have left the action to the engine.
        other_action: The timeouts at which the policy would have taken a different action, or
            one that the engine names differently.
        cut_off: The timeouts at which the policy would have given the player more time.
        back_in_time: The players among `cut_off` who reconnected within that time.
        pots: The sum of their pots in big blinds, as a decimal.
        largest_pot: The largest of those pots.
        wait_ms: How much longer the policy would have waited at all the timeouts: until its
            decision, or until the player was back.
        longest_wait_ms: The longest of those waits.
        acted_late: The turns in which the player acted after the policy's decision was due.
        examples: The ids, `started_at`, `pot`, `returned` and `wait_ms` of turns among `cut_off`,
            with the times `disconnected_at`, `cut_off_at` and `returned_at` where they are known.
            Players who were back in time come first, and then the largest pots.
        actions: The `count` of timeouts by `comparison`, `engine_action`, and the policy's `action`
            and `rule`, most frequent first. Each of the last three may be None.
    """

    summary: list[str]
    turns: int
    uncovered: int
    timeouts: int
    same_action: int
    other_action: int
    cut_off: int
    back_in_time: int
    pots: str | None
    largest_pot: str | None
    wait_ms: int
    longest_wait_ms: int
    acted_late: int
    examples: Rows
    actions: Rows


@dataclass(frozen=True)
class Report:
    """Totals for a time range, as JSON types.

    Each turn counts once, however many records it has, in the period of its `turn_time` (see
    `actors.archive.queries`). Shadow turns count only in `shadow`.

    Attributes:
        since: The start of the range (RFC 3339), if it has one.
        until: The exclusive end of the range, if it has one.
        coverage: Sentences that state the period that the archive covers, and its gaps.
        notice: A sentence if the range lies outside the period that the archive covers.
        turns: The number of recorded live turns.
        disconnects: The turns in which the player was disconnected before the decision or action.
        returned: The turns among `disconnects` in which the player was back in time.
        days: `turns`, `disconnects` and `returned` for each UTC `day` with a recorded turn.
        actions: The `count` of decisions by `rule` and `action`, most frequent first. It has only
            those that the engine applied, and that no replay has undone.
        unconfirmed: The decisions whose turn no engine has closed.
        late_disconnects: The `count` by `gateway` of the disconnects that were reported so late
            that they cost a player a grace period or all-in protection, most frequent first.
        extra_time: The `turns` with extra time, `returned` and `extra_ms` by `player_id`, most
            time first. This and `protection` leave out impaired turns.
        protection: The `count` of turns with all-in protection by `player_id`, most first.
        free_time: By `player_id`, the number of impaired `turns` that gave time beyond the turn
            timer, and the total of that time as `free_ms`, most time first. This list has the
            victims of real failures, but also any player who stalls a gateway on purpose.
        free_protection: Like `protection`, but for impaired turns, in which the protection is
            not charged to the player.
        fallbacks: The turns that an engine ended with its fallback, because no decision reached it,
            other than those that the policy does not cover.
        shadow: The comparison with the engines' own timeouts, if there were shadow turns.
    """

    since: str | None
    until: str | None
    coverage: str
    notice: str | None
    turns: int
    disconnects: int
    returned: int
    days: Rows
    actions: Rows
    unconfirmed: int
    late_disconnects: Rows
    extra_time: Rows
    protection: Rows
    free_time: Rows
    free_protection: Rows
    fallbacks: int
    shadow: ShadowReport | None


def summarize(shadow: ShadowReport) -> Iterator[str]:
    """Answer whether to switch to the policy: what players would gain, and what it would cost."""
    turns = shadow.turns
    timeouts = shadow.timeouts
    cut_off = shadow.cut_off
    if turns:
        yield f"Your own timers ended {_format_share(timeouts, turns)} shadow turns."
    if timeouts:
        yield (
            f"{_format_share(cut_off, timeouts)} timeouts came early: the policy would"
            " have given them more time."
        )
    if cut_off:
        yield f"{_format_share(shadow.back_in_time, cut_off)} such players came back in time."
    if shadow.pots:
        yield f"Their pots totalled {shadow.pots} big blinds; the largest was {shadow.largest_pot}."
    if timeouts:
        yield (
            f"The tables would have waited {format_wait(shadow.wait_ms)} longer in total:"
            f" {format_wait(shadow.wait_ms // max(1, turns))} per turn, and at most"
            f" {format_wait(shadow.longest_wait_ms)}."
        )
        yield (
            f"At the other timeouts, the policy takes the same action in {shadow.same_action:,},"
            f" and another, or one that your engine names differently, in {shadow.other_action:,}."
        )
    if shadow.acted_late:
        yield (
            f"In {_format_share(shadow.acted_late, turns)} turns, the player acted after the"
            " policy would have acted for them."
        )
    if shadow.uncovered:
        yield f"Shadow turns not counted, as the policy does not cover them: {shadow.uncovered:,}."


def format_wait(milliseconds: int) -> str:
    """Format a duration to the precision that a report needs.

    >>> format_wait(28_040), format_wait(750_000), format_wait(9_000_000)
    ('28.0 s', '12.5 min', '2.5 h')
    """
    for unit, length in (("h", 3_600_000), ("min", 60_000)):
        if milliseconds >= 2 * length:
            return f"{milliseconds / length:,.1f} {unit}"
    return f"{milliseconds / 1000:.1f} s"


def _format_share(part: int, whole: int) -> str:
    return f"{part:,} ({part / whole:.0%}) of {whole:,}"
