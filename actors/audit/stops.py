"""Work out for how long a turn's clock was stopped, and for which reasons.

The total is the time from the turn's start to its deadline, minus the time that the turn's clock
counted. Outages, the cut-off stop and late resumes are subtracted from that total in this order,
and what remains is attributed to pauses. `reply` shows the result to the player.
"""

from itertools import pairwise
from typing import NamedTuple

from actors.audit.ending import NOTABLE_DELAY
from actors.audit.facts import elapsed, get_facts, was_paused
from actors.contract.audit import DecisionEntry, EventEntry, TurnData
from statecharts.base.states import Trigger
from statecharts.base.time import MILLISECOND, from_rfc3339
from statecharts.model.clock import Interval, union
from statecharts.model.context import MAX_CLOCK_LAG


class Stops(NamedTuple):
    """How long the clock was stopped for each reason, in microseconds.

    Time that has several reasons counts only in the first of their fields.
    """

    outages: list[int]
    """The part of each outage or handover that fell within the turn."""
    cut_off: int
    """The cut-off stop."""
    late_resumes: int
    """The time for which the table had been resumed, but the service had not learned of it."""
    rest: int
    """Pauses, and any outages that a long timeline omits."""
    set_back: int
    """How far the service's clock was set back, which makes the turn look that much shorter."""


def measure_stops(data: TurnData, decision: DecisionEntry) -> Stops:
    """Account for the time from a turn's start to its deadline that its clock did not count."""
    outages: list[Interval] = []
    resumes = select_late_resumes(data)
    delays: list[Interval] = []
    cut_off_at = 0
    cut_off = 0
    # How far the service's clock has been set back so far. Adding this to later times makes them
    # comparable with the turn's start.
    set_back = 0
    for entry in data["entries"]:
        if entry["kind"] == "cut_off":
            cut_off_at = from_rfc3339(entry["start"]) + set_back
            cut_off = entry["stop_ms"] * MILLISECOND
        elif entry["kind"] == "outage":
            since = from_rfc3339(entry["start"]) + set_back
            until = from_rfc3339(entry["end"]) + set_back
            if until < since:
                set_back += since - until
            else:
                outages.append((since, until))
        elif entry["kind"] == "event" and entry in resumes:
            since = from_rfc3339(entry["effective_time"]) + set_back
            until = from_rfc3339(entry["arrival"]) + set_back
            delays.append((since, until))

    start = from_rfc3339(data["started_at"])
    end = from_rfc3339(decision["deadline"]) + set_back
    lengths = _measure_within(outages, start, end)
    remaining_ms = (end - start - sum(lengths)) // MILLISECOND - get_facts(data)["elapsed_ms"]
    remaining = max(0, remaining_ms) * MILLISECOND

    # If the cut-off stop began before the turn, only its remainder falls within the turn. In a turn
    # without a pause, `remaining` is exactly that remainder, so the `min` below is enough. With a
    # pause, `remaining` includes the pause too, so subtract the part of the stop that was already
    # used.
    if cut_off and cut_off_at < start and was_paused(data["entries"]):
        used = start - cut_off_at - sum(_measure_within(outages, cut_off_at, start))
        cut_off = max(0, cut_off - used)
    cut_off = min(cut_off, remaining)
    remaining -= cut_off

    delay = min(remaining, sum(_measure_within(outages + delays, start, end)) - sum(lengths))
    if delay < NOTABLE_DELAY:
        # A resume that was sent during an outage is read just after the outage ends. Do not report
        # that short wait as a separate delay.
        delay = 0
    return Stops(lengths, cut_off, delay, remaining - delay, set_back)


def select_late_resumes(data: TurnData) -> list[EventEntry]:
    """Return the resumes that restarted a turn's clock well after the pause had ended."""
    resumes = []
    for event, effect in pairwise(data["entries"]):
        if event["kind"] != "event" or effect["kind"] != "transition":
            continue
        is_late = elapsed(event["effective_time"], event["arrival"]) > MAX_CLOCK_LAG
        if is_late and event["type"] == effect["trigger"] == Trigger.TABLE_RESUMED:
            resumes.append(event)
    return resumes


def _measure_within(intervals: list[Interval], start: int, end: int) -> list[int]:
    lengths = (min(until, end) - max(since, start) for since, until in union(intervals))
    return [length for length in lengths if length > 0]
