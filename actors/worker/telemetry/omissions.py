"""Log the policy keys that cannot work with the turns that the engines send."""

from structlog.typing import FilteringBoundLogger

from actors.shard.result import Disposition, Result
from statecharts.machine import Outcome
from statecharts.messages.events import Event
from statecharts.messages.payloads import TurnStarted
from statecharts.policies.omissions import find_omissions


class OmissionLog:
    """Logs each such key once for each version of a policy. A worker's shards share one."""

    def __init__(self) -> None:
        self._logged: set[tuple[str, str]] = set()

    def check(self, event: Event, result: Result, log: FilteringBoundLogger) -> None:
        """Warn if an event has opened a turn without a field that the turn's policy needs."""
        start = event.data
        if not isinstance(start, TurnStarted) or result.disposition is not Disposition.APPLIED:
            return
        for step in result.steps:
            turn = step.seat.turn if isinstance(step, Outcome) else None
            if turn is None or turn.turn_id != start.turn_id:
                continue
            for omission in find_omissions(turn.policy, vars(start)):
                if (turn.policy.digest, omission.key) in self._logged:
                    continue
                self._logged.add((turn.policy.digest, omission.key))
                log.warning(
                    "policy_key_without_field",
                    policy=turn.policy.name,
                    key=omission.key,
                    field=omission.field,
                    engine=event.source,
                    hint=f"send the field in `turn.started`; until then, {omission.effect}",
                )
