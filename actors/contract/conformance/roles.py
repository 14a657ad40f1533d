"""Who publishes what: engines and gateways."""

from __future__ import annotations

from enum import StrEnum

from statecharts.base.states import Trigger


class Role(StrEnum):
    """Whose messages are judged."""

    ENGINE = "engine"
    GATEWAY = "gateway"
    BOTH = "both"

    def covers(self, other: Role) -> bool:
        """Say whether a rule or a message of that role is judged under this one."""
        return self is other or Role.BOTH in {self, other}


OF_GATEWAYS = (
    Trigger.PLAYER_CONNECTED,
    Trigger.PLAYER_DISCONNECTED,
    Trigger.GATEWAY_RESET,
)
OF_EITHER = (
    Trigger.CARD_CHOSEN,
    Trigger.PLAYER_AWAY,
    Trigger.PLAYER_BACK,
    Trigger.SEAT_VACATED,
)


def role_of(name: Trigger | None) -> Role:
    """Return who publishes such an event; either may publish what cannot be read."""
    if name is None or name in OF_EITHER:
        return Role.BOTH
    return Role.GATEWAY if name in OF_GATEWAYS else Role.ENGINE
