"""When the loss of players counts as a mass loss. The Node.js client runs the same cases."""

import json

import pytest

from seatwarden_client._clock import Clock, use_clock
from seatwarden_client._mass_loss import MassLossDetector
from tests.support.clients import CLIENTS

CASES = json.loads((CLIENTS / "node" / "test" / "mass-losses.json").read_text())


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_detection(case):
    detector = MassLossDetector(time_scale=1)
    detected = []
    with use_clock(Clock(monotonic=lambda: at)):
        for at, change, first, last, *rest in case["steps"]:
            options = rest[0] if rest else {}
            socket = options.get("socket", "a")
            for player in range(first, last + 1):
                if change == "add":
                    detector.add(str(player), socket)
                elif detector.remove(str(player), socket, options.get("reason")):
                    detected.append([at, player])
    assert detected == case["detected"]
