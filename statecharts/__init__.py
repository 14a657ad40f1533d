"""What a seat does.  Pure: no clock, no I/O, no chance; time is an argument.

These names are what an embedding backend may rely on: see `README.md` beside this file.
"""

from statecharts.base.states import State
from statecharts.base.time import from_rfc3339, from_seconds, to_rfc3339
from statecharts.machine import Outcome, step
from statecharts.messages.errors import Code, Refusal
from statecharts.messages.events import Event, decode
from statecharts.messages.outputs import DecisionMade, Output, SeatChanged, TurnUncovered
from statecharts.model.context import Interruption, Surroundings
from statecharts.model.seat import Seat, SnapshotError, dump, load
from statecharts.model.step import Interrupted, WakeUp
from statecharts.model.table import learned
from statecharts.policies.fields import GraceStep
from statecharts.policies.policy import Policy
from statecharts.policies.rules import Action, Rule

__all__ = [
    "Action",
    "Code",
    "DecisionMade",
    "Event",
    "GraceStep",
    "Interrupted",
    "Interruption",
    "Outcome",
    "Output",
    "Policy",
    "Refusal",
    "Rule",
    "Seat",
    "SeatChanged",
    "SnapshotError",
    "State",
    "Surroundings",
    "TurnUncovered",
    "WakeUp",
    "decode",
    "dump",
    "from_rfc3339",
    "from_seconds",
    "learned",
    "load",
    "step",
    "to_rfc3339",
]
