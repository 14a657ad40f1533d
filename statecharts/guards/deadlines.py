"""Whether the turn's clock runs, and whether its deadline is touched."""

from __future__ import annotations

from statecharts.model.step import Interrupted, Step, WakeUp


def deadline(step: Step) -> str:
    """Whether the deadline that a wake-up names is the one that runs."""
    assert isinstance(step.event, WakeUp)  # noqa: S101 - asked in cells of that trigger alone
    return "due" if step.turn.runs_until == step.event.due else "moved"


def clock(step: Step) -> str:
    """Whether the turn's clock runs, or stands still since the table is paused."""
    return "runs" if step.turn.paused_at is None else "stands"


def interrupted(step: Step) -> str:
    """Whether the running deadline lies within the interruption."""
    assert isinstance(step.event, Interrupted)  # noqa: S101 - asked in cells of that trigger alone
    start, end = step.event.interruption
    running = step.turn.runs_until
    return "deadline" if running is not None and start <= running < end else "none"
