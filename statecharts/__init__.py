"""The seat statechart as a pure library, with no clock, I/O or randomness.

This API is provisional: any release may change it.

**Events.** `decode` validates one of the protocol's JSON events. Here a turn starts at seat 4 of
the table `t1`, and 5 seconds later the player disconnects:

>>> import importlib.resources, json, yaml
>>> def make_event(name, time, subject="t1/4", **data):
...     return decode(json.dumps({
...         "specversion": "1.0", "id": f"{name}-{time}", "source": "/engines/1",
...         "type": f"seatwarden.{name}.v1", "time": time, "subject": subject, "data": data,
...     }).encode())
>>> start = make_event(
...     "turn.started", "2026-01-31T20:15:00Z", hand_id="h1", turn_id="u1", player_id="ann",
...     turn_seconds=20, format="cash", to_call=100, big_blind=100, contributed=200, pots=[700],
... )
>>> disconnect = make_event(
...     "player.disconnected", "2026-01-31T20:15:05Z", player_id="ann", session_id="s1",
... )

`step` applies one event to a seat, and never modifies its arguments. Times are microseconds since
1970. Both functions raise `EventRefusedError` for an event that they cannot accept.

>>> bundled = importlib.resources.files("statecharts.policies") / "adda52.yaml"
>>> policy = Policy.from_keys(yaml.safe_load(bundled.read_text()))
>>> seat, context = Seat("t1", 4), ShardContext()
>>> for event in (start, disconnect):
...     arrival = event.timestamp  # In production, read your clock.
...     result = step(seat, event, arrival, policy, context)
...     seat, context = result.seat, result.context

**Timers.** Set a timer for `seat.deadline`. When it fires, first apply any events that arrived by
the deadline, so that a player who acted in time is not folded. If the seat still has that deadline,
call `step` with `TimerFired`. Pass the deadline as the time, even if your timer fired late.

>>> while (due := seat.deadline) is not None:
...     result = step(seat, TimerFired(fired_at=due), due, policy, context)
...     seat, context = result.seat, result.context
...     print(to_rfc3339(due), seat.state)
2026-01-31T20:15:20.000000Z buffer
2026-01-31T20:15:23.000000Z disconnection_grace
2026-01-31T20:15:48.000000Z auto_action
>>> decision = result.messages()[0]
>>> print(decision.action, decision.rule)
fold grace-expired

**Restarts.** `dump` returns a snapshot that you can store as JSON. It has only the digest of the
turn's policy, so keep an old policy until all turns that use it have ended.

>>> load(json.loads(json.dumps(dump(seat))), {policy.digest: policy}) == seat
True

**Tables.** A `ShardContext` has what a table's seats share, such as its pauses and its players'
grace budgets. Keep one for each table, and always pass `result.context` to the next step. For an
event about the whole table, first update the context, and then call `step` for each seat:

>>> from msgspec.structs import replace
>>> seat = step(Seat("t1", 4), start, start.timestamp, policy, ShardContext()).seat
>>> pause = make_event("table.paused", "2026-01-31T20:15:06Z", subject="t1")
>>> paused = replace(context, table=apply_table_event(context.table, pause, pause.timestamp))
>>> print(step(seat, pause, pause.timestamp, policy, paused).seat.deadline)
None

**Your server's outages.** Add the period to each context, for the turns whose start you have not
applied yet. Then call `step` with an `Outage` for each seat, for the turns that are already open:

>>> down, up = start.timestamp + from_seconds(5), start.timestamp + from_seconds(15)
>>> context = replace(context, outages=(*context.outages, (down, up)))
>>> print(to_rfc3339(step(seat, Outage(down, up), up, policy, context).seat.deadline))
2026-01-31T20:15:30.000000Z

**Gateways' failures.** `step` does not notice when heartbeats stop. Call it with a `gateway.reset`
for each seat that has a session on the failed gateway. Unlike the service, it does not remember the
failure. So it charges later turns as usual, lets no turn wait while all gateways are down, and
accepts a `player.connected` that is dated before the reset.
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
