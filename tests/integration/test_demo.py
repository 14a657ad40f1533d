"""The demo against a real worker and RabbitMQ, in real time."""

import asyncio
from dataclasses import replace

import pytest

from actors.broker.clock import SystemClock
from actors.broker.rabbitmq import RabbitTransport
from actors.demo import game, hand_history, script
from actors.demo.engine import Engine
from actors.demo.live import LiveRun, RunRecorder
from actors.worker.options import Options
from actors.worker.telemetry.logs import create_logger
from actors.worker.worker import Worker
from statecharts.base.time import MILLISECOND, SECOND
from statecharts.policies.fields import GraceTier
from statecharts.policies.policy import Policies, Policy
from tests.conftest import Broker

SHORT_GRACE = Policy(name="short-grace", buffer_seconds=6, grace=(GraceTier(seconds=6),))
TIMING = replace(script.REAL_TIME, turn=(10,), bank=(0, 6), reaction=2)
"""Keeps every step about two seconds away from a deadline, to tolerate a busy machine."""


@pytest.mark.slow
async def test_decisions_match_simulate(broker: Broker) -> None:
    policies = Policies({SHORT_GRACE.name: SHORT_GRACE}, SHORT_GRACE.name)
    deals = game.deal_single_turns(
        [hand for hand in hand_history.load_bundled_hands() if hand.name.startswith("edge_cases")]
    )
    transport, clock = RabbitTransport(broker.url), SystemClock()
    options = Options(outage_threshold_seconds=60)
    worker = Worker(transport, policies, clock, options, create_logger("json", "error"))
    stop, recorder = asyncio.Event(), RunRecorder()
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(worker.run(stop))
        await worker.ready.wait()
        connection = await transport.connect()
        start = clock.now() // MILLISECOND * MILLISECOND + SECOND
        engine = Engine(deals, run="test", seed=3, timing=TIMING, policy=SHORT_GRACE, start=start)
        await LiveRun(engine, connection, clock, [recorder]).run()
        await connection.close()
        stop.set()
    assert recorder.turns == 55
    assert len(recorder.decisions) > 15
    comparison = recorder.compare(policies)
    assert (comparison.differences, comparison.max_deadline_gap_ms) == ([], 0)
