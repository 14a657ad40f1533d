"""Which lane an outgoing message takes.

Once a channel has sent a message to a queue without a leader, all later messages on that channel
are held up. So messages that must not delay each other take different *lanes*, and each lane has a
channel of its own.

| Messages                   | Lane                  | If it stalls                     |
| -------------------------- | --------------------- | -------------------------------- |
| The turns' outputs         | `SHARED_LANE`         | Their recipients are isolated    |
| The same, while isolated   | One per recipient     | The oldest are dropped           |
| Refusals and dead letters  | `REFUSAL_LANES`       | The oldest are dropped           |
| Audit and rerouted events  | `LOSSLESS_LANES`      | They wait, and the shard may too |

Sharing one lane keeps the turns' outputs in order, and takes one publish for all recipients. If
that lane stalls, the recipients are *isolated* for a while. Each gateway then gets its own copies
in its own lane, and each engine gets one lane for decisions and one for its other outputs.
"""

from dataclasses import replace
from typing import NamedTuple
from urllib.parse import unquote

from actors.broker.topology import AUDIT, DEAD_LETTER_EXCHANGE, DECISIONS, EVENT_EXCHANGES
from actors.broker.transport import Message
from actors.worker.outbox.changes import BATCH_KEY_PREFIX
from statecharts.messages.outputs import DecisionMade, EventRefused

SHARED_LANE = DECISIONS
REFUSAL_LANES = (EventRefused.name, DEAD_LETTER_EXCHANGE)
LOSSLESS_LANES = (AUDIT, *EVENT_EXCHANGES)
_DECISION_KEY_PREFIX = f"{DecisionMade.name}."
_REFUSAL_KEY_PREFIX = f"{EventRefused.name}."


class Route(NamedTuple):
    """A message, or one recipient's copy of it, and the name of its lane."""

    lane: str
    message: Message
    recipient: str | None = None
    """The `source` of the engine or gateway, if the lane is isolated."""


def find_routes(message: Message, *, isolate: bool) -> list[Route]:
    """Return one route for a message or, if its recipients are isolated, one for each of them."""
    lane = normal_lane(message)
    if lane != SHARED_LANE or not isolate:
        return [Route(lane, message)]
    gateways = [_route_to_gateway(message, key) for key in message.bcc]
    return [_route_to_engine(message), *gateways]


def _route_to_engine(message: Message) -> Route:
    _, _, engine = message.routing_key.rpartition(".")
    # Decisions get a lane of their own. A gateway that observes a table binds its queue to the
    # table's `seat.changed` messages, and so can stall the lane in which the engine receives those
    # messages. A gateway cannot bind its queue to decisions.
    kind = DecisionMade.name if is_decision(message) else "engine"
    return Route(f"{kind}.{engine}", replace(message, bcc=()), unquote(engine))


def _route_to_gateway(message: Message, key: str) -> Route:
    _, _, gateway = key.partition(".")
    return Route(key, replace(message, routing_key=key, bcc=()), unquote(gateway))


def normal_lane(message: Message) -> str:
    """Return the name of the lane that a message takes unless its recipients are isolated."""
    if message.exchange == DECISIONS and message.routing_key.startswith(_REFUSAL_KEY_PREFIX):
        return EventRefused.name
    return message.exchange or AUDIT  # Only audit records use the default exchange.


def is_decision(message: Message) -> bool:
    """Return whether a message holds a decision, or a batch of them."""
    return message.exchange == DECISIONS and message.routing_key.startswith(_DECISION_KEY_PREFIX)


def is_change_batch(message: Message) -> bool:
    """Return whether a message holds a batch of `seat.changed` events."""
    return message.exchange == DECISIONS and message.routing_key.startswith(BATCH_KEY_PREFIX)


def is_urgent(message: Message) -> bool:
    """Return whether a message may overtake all others in its lane."""
    # A rerouted action must reach its shard before the turn's deadline.
    return is_decision(message) or message.exchange in EVENT_EXCHANGES
