"""Audit records for console tests."""

from typing import Any

from actors.policy import parse, with_default
from tests.support import timelines
from tests.support.recorded import RecordedShard
from tests.support.stories import merge

CUSTOM_POLICY = """\
name: night
buffer_seconds: 3
grace: [{seconds: 15}]
"""


def record_turn(*events: timelines.TimedEvent, policy: str | None = None) -> Any:
    """Play events, optionally under a policy given as YAML, and return the turn's record data."""
    driver = timelines.ShardDriver()
    if policy is not None:
        policies = with_default(parse(policy, "custom.yaml"))
        driver = timelines.ShardDriver(RecordedShard(policies))
    driver.send(*events).finish()
    return merge(driver.records[-1], driver.late_reports)["data"]
