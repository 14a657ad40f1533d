"""Divide the time for which a turn's clock stood still among its causes."""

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
    """Durations in microseconds. Time with several causes counts once, under the first."""

    outages: list[int]
    """The part of each outage or handover that fell within the turn."""
    cut_off: int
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
    set_back = 0  # Adding it to later times makes them comparable with the turn's start.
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

    # A player who was cut off before the turn gets only the rest of the stop. Without a pause,
    # that is all the time that remains.
    if cut_off and cut_off_at < start and was_paused(data["entries"]):
        used = start - cut_off_at - sum(_measure_within(outages, cut_off_at, start))
        cut_off = max(0, cut_off - used)
    cut_off = min(cut_off, remaining)
    remaining -= cut_off

    delay = min(remaining, sum(_measure_within(outages + delays, start, end)) - sum(lengths))
    if delay < NOTABLE_DELAY:  # A resume that waited through an outage is read just after it.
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
