"""The warning about a policy key whose field the turns omit."""

import pytest
from structlog.testing import capture_logs

from actors import policy as policies
from statecharts.policies.policy import Policies
from tests.support.workers import running_worker

HOUSE = policies.parse("name: house\ngrace: [{seconds: 9}]\ngrace_eligibility: voluntary_chip", "")


@pytest.mark.parametrize(("fields", "count"), [({}, 1), ({"contributed_voluntarily": 0}, 0)])
async def test_omitted_field_is_logged_once(fields: dict[str, int], count: int) -> None:
    with capture_logs() as log:
        async with running_worker(policy_set=Policies({"house": HOUSE}, "house")) as harness:
            for turn in ("u1", "u2", "u3"):
                await harness.start_turn(turn, **fields)
                await harness.advance(1)
    warnings = [entry for entry in log if entry["event"] == "policy_key_without_field"]
    assert [entry["field"] for entry in warnings] == ["contributed_voluntarily"] * count
