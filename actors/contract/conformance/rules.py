"""Conformance rules, and the report that lists their violations."""

import textwrap
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from statecharts.base.formatting import escape_unprintable

MAX_EXAMPLES = 3
MAX_SOURCES_PER_RULE = 10
OTHER_SOURCES = "(other sources)"


class Role(StrEnum):
    """The part of a backend that publishes an event."""

    ENGINE = "engine"
    GATEWAY = "gateway"
    BOTH = "both"


class Rule(StrEnum):
    """Rule ids, in report order."""

    MALFORMED = "malformed"
    TOO_LARGE = "too-large"
    MISSING_ID = "missing-id"
    UNKNOWN_TYPE = "unknown-type"
    BAD_SUBJECT = "bad-subject"
    NAIVE_TIME = "naive-time"
    BAD_TIME = "bad-time"
    FLOAT_MONEY = "float-money"
    BAD_MONEY = "bad-money"
    IMPOSSIBLE_MONEY = "impossible-money"
    INVALID_DATA = "invalid-data"
    WRONG_SLOT = "wrong-slot"
    NOT_PERSISTENT = "not-persistent"
    NO_DECISION_TO_MAKE = "no-decision-to-make"
    REFUSED = "refused"
    SKEWED_CLOCK = "skewed-clock"
    ID_REUSED = "id-reused"
    TURN_ID_REUSED = "turn-id-reused"
    HAND_ID_REUSED = "hand-id-reused"
    TURN_NEVER_CLOSED = "turn-never-closed"
    DECISION_IGNORED = "decision-ignored"
    DECISION_CHANGED = "decision-changed"
    DISCONNECT_REPORTED_LATE = "disconnect-reported-late"


FIXES: Mapping[Rule, str] = {
    Rule.MALFORMED: "Send a CloudEvents 1.0 event as a UTF-8 JSON object, or an array of them.",
    Rule.TOO_LARGE: "Send only the fields in the contract, and split large batches.",
    Rule.MISSING_ID: "Give every event a unique, non-empty string id, such as a UUID.",
    Rule.UNKNOWN_TYPE: "Use seatwarden.<name>.v1 with a name listed by `seatwarden schema`.",
    Rule.BAD_SUBJECT: "Use <table_id>/<seat> with seats 0 to 10, or <table_id> for table events.",
    Rule.NAIVE_TIME: "Include a UTC offset, as in 2026-01-31T20:15:00.250Z.",
    Rule.BAD_TIME: "Use an RFC 3339 timestamp, such as 2026-01-31T20:15:00.250Z.",
    Rule.FLOAT_MONEY: 'Send integers in minor units (4550) or decimal strings ("45.50").',
    Rule.BAD_MONEY: "Use non-negative amounts in one unit, and include every bet in pots.",
    Rule.IMPOSSIBLE_MONEY: (
        "Cap to_call at stack, and include voluntary bets in contributed. The service accepts "
        "these amounts, so they can lead to a wrong decision."
    ),
    Rule.INVALID_DATA: "Check the payload against `seatwarden schema <name>`.",
    Rule.WRONG_SLOT: (
        "Use the routing key <slot>.<anything>, where slot is crc32(utf8(table_id)) % 256, or "
        "`all` for gateway.* events. Misrouted events can be reordered or lost."
    ),
    Rule.NOT_PERSISTENT: "Publish with delivery mode 2, so that events survive a broker restart.",
    Rule.NO_DECISION_TO_MAKE: "Do not start a betting turn for a player who is all in.",
    Rule.REFUSED: "Correct the reported cause, and consume event.refused in your backend.",
    Rule.SKEWED_CLOCK: (
        "Synchronize the clock (NTP), check the UTC offset, and publish events when they happen. "
        "If every source is listed, check this machine's clock."
    ),
    Rule.ID_REUSED: "Generate a new id for every event. A retry must send the same content.",
    Rule.TURN_ID_REUSED: "Generate a new turn_id for every turn, or the turn is rejected.",
    Rule.HAND_ID_REUSED: "Generate a new hand_id for every hand, or its turns are rejected.",
    Rule.TURN_NEVER_CLOSED: (
        "Publish turn.acted or turn.cancelled for every turn, including those that the service "
        "decided."
    ),
    Rule.DECISION_IGNORED: (
        "Apply every decision for a turn that is still open, and publish turn.acted with "
        "by: decision."
    ),
    Rule.DECISION_CHANGED: "Apply the action that the decision names.",
    Rule.DISCONNECT_REPORTED_LATE: (
        "Ping every second, and keep the socket timeout and the heartbeat's ttl_seconds below the "
        "policy's disconnect_report_seconds. A late report can cost the player their grace period."
    ),
}


@dataclass(slots=True)
class Finding:
    """The violations of one rule by one source."""

    rule: Rule
    source: str
    count: int = 0
    examples: list[str] = field(default_factory=list)


class Report:
    """Findings grouped by rule and source.

    Attributes:
        events: The number of distinct events that were checked.
        others: The number of distinct events that the role or source filter excluded.

    """

    def __init__(self) -> None:
        self.events = 0
        self.others = 0
        self._findings: dict[Rule, dict[str, Finding]] = {rule: {} for rule in Rule}

    @property
    def findings(self) -> list[Finding]:
        """All findings, in rule order."""
        return [finding for sources in self._findings.values() for finding in sources.values()]

    def add(self, rule: Rule, source: str, example: str) -> None:
        """Count a violation, keeping only the first few sources and examples."""
        sources = self._findings[rule]
        if source not in sources and len(sources) >= MAX_SOURCES_PER_RULE:
            source = OTHER_SOURCES
        finding = sources.setdefault(source, Finding(rule, source))
        finding.count += 1
        if len(finding.examples) < MAX_EXAMPLES:
            finding.examples.append(example)

    def as_json(self) -> dict[str, Any]:
        """Return the report as JSON types."""
        findings = [
            {
                "rule": finding.rule.value,
                "source": finding.source,
                "count": finding.count,
                "fix": FIXES[finding.rule],
                "examples": finding.examples,
            }
            for finding in self.findings
        ]
        return {"events": self.events, "others": self.others, "findings": findings}

    def lines(self) -> Iterator[str]:
        """Yield the report as text, with control characters escaped."""
        for finding in self.findings:
            yield f"{finding.rule}  {escape_unprintable(finding.source)}  (count: {finding.count})"
            for example in finding.examples:
                yield f"  - {escape_unprintable(example)}"
            yield from textwrap.wrap(f"  Fix: {FIXES[finding.rule]}", 100, subsequent_indent="  ")
            yield ""
        yield f"Events checked: {self.events}. Findings: {len(self.findings)}."
