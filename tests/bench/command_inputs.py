"""Generated inputs for the part `commands`."""

import json
import re
from dataclasses import dataclass
from itertools import cycle, islice
from pathlib import Path

from actors import demo
from statecharts.base.time import SECOND
from tests.bench.archive import START
from tests.support.workload import MixedWorkload, TimedEvent

FACTOR = 10
TURNS_PER_SECOND = 2
RECORDED_HANDS = Path(demo.__file__).with_name("hands") / "real.phhs"


@dataclass(frozen=True)
class Inputs:
    """The size of each kind of input. The defaults are those of the small inputs."""

    turns: int = 1000
    """In the archive, and for `simulate`."""
    live_turns: int = 100
    """For each client."""
    dead_letters: int = 100
    hands: int = 20
    tiers: int = 4
    scenarios: int = 100
    """For `policy test`."""
    console_scenarios: int = 2
    """For the console's simulator, which accepts at most 25."""

    def enlarged(self) -> Inputs:
        return Inputs(**{name: FACTOR * size for name, size in vars(self).items()})

    @property
    def halfway(self) -> int:
        """The time by which half of the turns have started."""
        return START + self.turns // TURNS_PER_SECOND * SECOND // 2

    def events(self) -> list[TimedEvent]:
        """Return the events of the turns. More turns make a longer history of the same tables."""
        seconds = self.turns / TURNS_PER_SECOND
        mix = MixedWorkload(
            self.turns, seconds, timeout_share=0.2, bank_share=0.1, table_interval=60
        )
        return mix.events(START)


def hand_history(hands: int) -> str:
    """Return a file that repeats the demo's real hands."""
    _, *recorded = re.split(r"(?m)^\[\d+\]\n", RECORDED_HANDS.read_text(encoding="utf-8"))
    chosen = islice(cycle(recorded), hands)
    return "".join(f"[{number}]\n{hand}" for number, hand in enumerate(chosen, 1))


def tiered_policy(name: str, tiers: int, shortest_seconds: int) -> str:
    """Return a policy file in which each grace tier is a second longer than the one before."""
    grace = [
        {"pot_below_big_blinds": 3 * (tier + 1), "seconds": shortest_seconds + tier}
        for tier in range(tiers)
    ]
    del grace[-1]["pot_below_big_blinds"]
    return json.dumps({"name": name, "grace": grace})


def scenario_file(scenarios: int) -> str:
    """Return a scenario file in which each player disconnects, and gets a grace period."""
    bet = {"to_call": 100, "contributed": 50, "pots": [450]}
    cases = [
        {
            "name": f"scenario {number}",
            "events": [[number, "turn.started", bet], [number + 5, "player.disconnected"]],
            "decisions": [[number + 38, "fold"]],
        }
        for number in range(scenarios)
    ]
    return json.dumps({"scenarios": cases})
