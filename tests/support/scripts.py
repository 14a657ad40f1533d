"""Drive one seat in scenario notation, with what a scenario file cannot express.

That is ticks that are late, outages, and expectations about charges and audit records.
"""

from typing import Any, Self

from msgspec import to_builtins

from actors.policy.scenarios import START, encode_event
from actors.policy.simulate import END_OF_TIME
from actors.timeline.timeline import Timeline
from statecharts.base.time import SECOND, from_seconds
from statecharts.machine import Outcome
from statecharts.messages.events import decode
from statecharts.messages.outputs import DecisionMade, Output, SeatChanged
from statecharts.model.step import Outage
from statecharts.policies.policy import Policies, Policy
from tests.support.recorded import RecordedShard
from tests.support.timelines import POLICIES

BET: dict[str, Any] = {"to_call": 100, "contributed": 50, "pots": [450]}


def instant(seconds: float) -> int:
    """Return the instant of a scenario's second."""
    return START + from_seconds(seconds)


class Script:
    """A shard and its outputs. Times are in seconds."""

    def __init__(self, policy: str = "adda52") -> None:
        self.shard = RecordedShard(Policies(POLICIES.by_name, policy))
        self.outputs: list[Output] = []

    @classmethod
    def with_policy(cls, **keys: Any) -> Self:
        """Return a script whose policy has these keys, or else a 30 s grace and no buffer."""
        defaults = {"name": "custom", "grace": [{"seconds": 30}], "buffer_seconds": 0}
        policy = Policy.model_validate(defaults | keys)
        script = cls()
        script.shard.policies = Policies({policy.name: policy}, policy.name)
        return script

    def tick(self, seconds: float) -> None:
        """Fire the deadlines before this time."""
        self.outputs += self.shard.fire(instant(seconds)).outputs

    def send(self, dated: float, name: str, *, tick: bool = True, **data: Any) -> None:
        """Apply an event as a scenario does. Without `tick`, it overtakes overdue deadlines."""
        arrives = data.get("arrives", dated)
        if tick:
            self.tick(arrives)
        event = decode(encode_event("e", instant(dated), name, data))
        result = self.shard.apply(event, instant(arrives))
        assert result.refusal is None
        self.outputs += result.outputs

    def start(self, dated: float = 0, **data: Any) -> None:
        """Start a 20 s turn whose player faces a bet and has money in a small pot."""
        self.send(dated, "turn.started", **BET | data)

    def outage(self, start: float, end: float) -> None:
        """Apply an outage as it ends. If that is before it starts, the time is set back."""
        self.tick(start)
        outage = Outage(instant(start), instant(end))
        self.outputs += self.shard.apply_outage(outage, instant(end)).outputs

    @property
    def last_step(self) -> Outcome:
        """The seat's latest step."""
        return [step for step in self.shard.steps if isinstance(step, Outcome)][-1]

    def decisions(self) -> list[DecisionMade]:
        """Fire the remaining deadlines, and return all decisions."""
        self.outputs += self.shard.fire(END_OF_TIME).outputs
        return [output for output in self.outputs if isinstance(output, DecisionMade)]

    def decided_at(self) -> list[float]:
        """Return the times of `decisions`."""
        return [(decision.at - START) / SECOND for decision in self.decisions()]

    def budget_left(self) -> float:
        """Return the grace budget that a later turn of the same hand finds."""
        self.start(1000, turn_id="later")
        self.send(1000, "turn.acted", turn_id="later")
        closing = self.outputs[-1]
        assert isinstance(closing, SeatChanged)
        assert closing.budget_left_ms is not None
        return closing.budget_left_ms / 1000

    def facts(self) -> dict[str, Any]:
        """Let the first turn end, and return the totals in its audit record."""
        self.send(1000, "hand.ended")
        timeline = next(item for item in self.shard.records if isinstance(item, Timeline))
        assert timeline.facts is not None
        return to_builtins(timeline.facts)
