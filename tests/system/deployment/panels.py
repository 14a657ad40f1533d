"""The panels of the dashboard: what each shows, in plain words, and by which queries."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

WHERE = 'instance=~"$instance"'
EVERY = "[$__rate_interval]"


@dataclass(frozen=True, slots=True)
class Panel:
    """One picture: what it shows, in plain words, and the alerts that are about the same."""

    title: str
    words: str
    queries: Sequence[tuple[str, str]]
    """Expression and legend."""
    alerts: Sequence[str] = ()
    unit: str = "short"
    columns: int = 8
    kind: str = "timeseries"
    stacked: bool = False
    limit: float | None = None
    """From here on it is red."""


def quantiles(metric: str, told: str = "", **labels: str) -> list[tuple[str, str]]:
    """Return the median and the slowest hundredth of a histogram."""
    matchers = ",".join([WHERE, *(f'{name}="{value}"' for name, value in labels.items())])
    return [
        (
            (
                f"histogram_quantile({quantile}, sum by (le) "
                f"(rate({metric}_bucket{{{matchers}}}{EVERY})))"
            ),
            f"{name}{told}",
        )
        for quantile, name in ((0.5, "half within"), (0.99, "99 in 100 within"))
    ]


def added(metric: str, legend: str, by: str = "") -> tuple[str, str]:
    """Return by how much a counter has grown."""
    summed = f"sum by ({by}) " if by else "sum"
    return f"{summed}(increase({metric}{{{WHERE}}}{EVERY}))", legend


def per_second(metric: str, legend: str, by: str = "") -> tuple[str, str]:
    """Return how fast a counter grows."""
    summed = f"sum by ({by}) " if by else "sum"
    return f"{summed}(rate({metric}{{{WHERE}}}{EVERY}))", legend


def gauge(metric: str, legend: str, by: str = "", how: str = "sum") -> tuple[str, str]:
    """Return a gauge over all workers, or by one of its labels."""
    summed = f"{how} by ({by}) " if by else how
    return f"{summed}({metric}{{{WHERE}}})", legend


LATE = "seatwarden_decision_lateness_seconds"
WITHIN = f'{WHERE},until="confirmed"'

ROWS: dict[str, Sequence[Panel]] = {
    "Are players treated right?": (
        Panel(
            "How late decisions are",
            "From when a decision was due until it was made, and until the broker had it. It should"
            " be some hundredths of a second. Only confirmed late: the broker is slow. Both late:"
            " a worker, or the queue before it.",
            [
                *quantiles(LATE, ": made", until="made"),
                *quantiles(LATE, ": confirmed", until="confirmed"),
            ],
            ["DecisionsLate"],
            unit="s",
            columns=12,
            limit=1,
        ),
        Panel(
            "Decisions by rule",
            "What is decided for players, and by which rule of the policy. A jump of one rule"
            " while the play is as always: ask which gateway or engine was released.",
            [added("seatwarden_decisions_total", "{{rule}}: {{action}}", "rule, action")],
            columns=12,
            stacked=True,
        ),
        Panel(
            "Decisions more than a second late",
            "How many were confirmed more than a second after they were due. Each is a player who"
            " has waited, and a table with him.",
            [
                (
                    (
                        f"sum(increase({LATE}_count{{{WITHIN}}}{EVERY}))"
                        f' - sum(increase({LATE}_bucket{{{WITHIN},le="1.0"}}{EVERY}))'
                    ),
                    "late",
                )
            ],
            ["DecisionsLate"],
            limit=1,
        ),
        Panel(
            "Seats by state",
            "Who is on turn, and who is away: buffer, disconnection_grace and returned are players"
            " for whom a deadline runs. Idle seats, which are most, are left out.",
            [(f'sum by (state) (seatwarden_seats{{{WHERE},state!="idle"}})', "{{state}}")],
            stacked=True,
        ),
        Panel(
            "Turns left to the engine",
            "The policy does not cover the turn (format, kind, variant), or an error of ours"
            " (failed) keeps us from deciding: the engine alone decides.",
            [added("seatwarden_uncovered_turns_total", "{{reason}}", "reason")],
            ["FaultOfOurs"],
        ),
        Panel(
            "Decisions that nobody heard",
            "Unrouted: no queue was bound to take them. Given up: somebody's queue is full and"
            " refuses them. Anything but 0 means players for whom nothing was played.",
            [
                added("seatwarden_unrouted_decisions_total", "unrouted"),
                added("seatwarden_given_up_messages_total", "given up"),
            ],
            ["DecisionsUnheard", "NobodyListens", "MessagesGivenUp"],
            limit=1,
        ),
        Panel(
            "Storms and interruptions",
            "Storms: many players of a shard lost at once, so look at gateways and networks."
            " Interruptions: no time came through a shard, and its deadlines have moved.",
            [
                added("seatwarden_storms_total", "storms"),
                added("seatwarden_interruptions_total", "interruptions"),
            ],
            ["Interrupted"],
        ),
        Panel(
            "Messages refused",
            "By code. One that lasts is a sender with a fault: the dead letters have its messages.",
            [per_second("seatwarden_refusals_total", "{{code}}", "code")],
            ["EventsRefused"],
            unit="reqps",
        ),
    ),
    "Is the service well?": (
        Panel(
            "Workers ready",
            "How many workers are ready, of those that answer. One that does not answer at all is"
            " in neither number.",
            [
                gauge("seatwarden_ready", "ready"),
                gauge("seatwarden_ready", "answering", how="count"),
            ],
            ["WorkerNotReady", "ShardsUnserved", "NobodyWorks"],
            columns=6,
            kind="stat",
        ),
        Panel(
            "Versions",
            "How many workers run which version. Two of them are normal during an upgrade alone.",
            [gauge("seatwarden_build_info", "{{version}}", "version")],
            columns=6,
            kind="stat",
        ),
        Panel(
            "Shards by standing",
            "How workers stand to shards. Each shard is live at exactly one worker; with none at"
            " work, nobody is decided for. Failing: its journal cannot be used, see /ready.",
            [gauge("seatwarden_shards", "{{standing}}", "standing")],
            ["NobodyWorks", "ShardsUnserved", "WorkerNotReady"],
            columns=12,
            stacked=True,
        ),
        Panel(
            "Shards lost, by reason",
            "Shards that a worker lost against its will; another has gone on from the journal."
            " no-commits and no-answer: a slow broker. taken-over: a network or a machine.",
            [added("seatwarden_leases_lost_total", "{{reason}}", "reason")],
            ["ShardsChangeHands"],
        ),
        Panel(
            "Taking a shard over",
            "How long reading its journal takes when a worker takes a shard over. So long its"
            " players wait, and no longer.",
            quantiles("seatwarden_restore_seconds"),
            unit="s",
        ),
        Panel(
            "Backlog",
            "Messages that wait for each shard. One far above the others: a very busy table, or a"
            " sender that repeats itself. All of them: more workers are needed.",
            [gauge("seatwarden_backlog_messages", "shard {{shard}}", "shard", "max")],
            ["Backlog"],
            limit=5000,
        ),
        Panel(
            "Our messages that wait for the broker",
            "Decisions and other messages that are not confirmed yet, and whether the broker takes"
            " nothing from us (1): it is short of memory or disk then.",
            [
                gauge("seatwarden_unsent_messages", "not confirmed"),
                gauge("seatwarden_blocked", "{{instance}} is blocked", "instance", "max"),
            ],
            ["BrokerTakesNothing", "DiskFilling", "MessagesGivenUp"],
        ),
        Panel(
            "Connected to the broker",
            "1 for each worker that has a connection, 0 for one that looks for it.",
            [gauge("seatwarden_connected", "{{instance}}", "instance", "min")],
            ["WorkerNotReady"],
        ),
        Panel(
            "Messages by verdict",
            "What became of what came in. Many ignored: a sender repeats itself. known: the broker"
            " has delivered again what was done, as after a takeover.",
            [per_second("seatwarden_events_total", "{{verdict}}", "verdict")],
            ["Backlog"],
            unit="reqps",
            stacked=True,
        ),
        Panel(
            "Delivered again",
            "Messages that the broker has delivered once more, as when a worker has gone.",
            [added("seatwarden_redeliveries_total", "delivered again")],
            ["ShardsChangeHands"],
        ),
        Panel(
            "Errors of ours",
            "Each stands in the log with its traceback. The turn that it met is the engine's.",
            [added("seatwarden_faults_total", "{{instance}}", "instance")],
            ["FaultOfOurs"],
            limit=1,
        ),
        Panel(
            "What should not be there",
            "Ticks that are none of ours: somebody writes to the shards' queues. Stamps of the"
            " broker that are ahead of our clock, and events that are ahead of their arrival."
            " Messages that came to a wrong shard.",
            [
                added("seatwarden_unreadable_ticks_total", "foreign ticks"),
                added("seatwarden_disbelieved_stamps_total", "disbelieved stamps"),
                added("seatwarden_ahead_events_total", "senders ahead"),
                added("seatwarden_astray_messages_total", "astray messages"),
            ],
            ["ForeignTicks", "ClocksApart"],
            limit=1,
        ),
    ),
    "What does it cost?": (
        Panel(
            "Committing",
            "From writing a record of the journal until it is read back. Every decision waits for"
            " one of these.",
            quantiles("seatwarden_journal_commit_seconds"),
            ["DecisionsLate"],
            unit="s",
        ),
        Panel(
            "Messages in a record",
            "How many messages one record covers: the busier, the more, which is what makes a busy"
            " shard cheap.",
            [
                *quantiles("seatwarden_journal_group_messages"),
                (
                    (
                        f"sum(rate(seatwarden_journal_group_messages_sum{{{WHERE}}}{EVERY}))"
                        f" / sum(rate(seatwarden_journal_group_messages_count{{{WHERE}}}{EVERY}))"
                    ),
                    "on average",
                ),
            ],
        ),
        Panel(
            "Confirms of the broker",
            "From publishing a message until the broker has it. If this is slow and committing is"
            " too, look at the broker's disks and memory.",
            quantiles("seatwarden_confirm_seconds"),
            ["DecisionsLate"],
            unit="s",
        ),
        Panel(
            "Written to the journals",
            "Bytes a second, of all shards together; each keeps its last GiB.",
            [per_second("seatwarden_journal_bytes_total", "written")],
            unit="Bps",
        ),
        Panel(
            "How late the process wakes",
            "99 of 100 waits of each worker end within this. A late loop makes late decisions: too"
            " little processor, or too many shards.",
            [
                (
                    (
                        "histogram_quantile(0.99, sum by (instance, le) "
                        f"(rate(seatwarden_loop_delay_seconds_bucket{{{WHERE}}}{EVERY})))"
                    ),
                    "{{instance}}",
                )
            ],
            ["LoopLate"],
            unit="s",
            limit=0.2,
        ),
        Panel(
            "Processor",
            "Of each worker, 1 being a whole core. One worker uses no more than one.",
            [per_second("process_cpu_seconds_total", "{{instance}}", "instance")],
            ["LoopLate"],
            limit=0.9,
        ),
        Panel(
            "Memory",
            "Resident memory of each worker. It follows the number of seats, and stays.",
            [gauge("process_resident_memory_bytes", "{{instance}}", "instance", "max")],
            unit="bytes",
            columns=12,
        ),
        Panel(
            "Open files",
            "Of each worker. It should stay where it is.",
            [gauge("process_open_fds", "{{instance}}", "instance", "max")],
            columns=12,
        ),
    ),
}
