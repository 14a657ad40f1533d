"""The seat statechart as a pure library, with no clock, I/O or randomness.

The entry point is `step`, which applies one input to one seat. This API is provisional: any release
may change it. See this package's `README.md` for examples.
"""

from statecharts.base.states import State
from statecharts.base.time import from_rfc3339, from_seconds, to_rfc3339
from statecharts.machine import Outcome, step
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import Event, decode
from statecharts.messages.outputs import (
    DecisionMade,
    Output,
    SeatAdvice,
    SeatChanged,
    TurnUncovered,
)
from statecharts.model.context import ShardContext
from statecharts.model.seat import Seat, SnapshotError, dump, load
from statecharts.model.step import Outage, TimerFired
from statecharts.model.table import apply_table_event
from statecharts.policies.fields import GraceTier
from statecharts.policies.policy import Policy
from statecharts.policies.rules import Action, Rule

__all__ = [
    "Action",
    "DecisionMade",
    "Event",
    "EventRefusedError",
    "GraceTier",
    "Outage",
    "Outcome",
    "Output",
    "Policy",
    "RefusalCode",
    "Rule",
    "Seat",
    "SeatAdvice",
    "SeatChanged",
    "ShardContext",
    "SnapshotError",
    "State",
    "TimerFired",
    "TurnUncovered",
    "apply_table_event",
    "decode",
    "dump",
    "from_rfc3339",
    "from_seconds",
    "load",
    "step",
    "to_rfc3339",
]
