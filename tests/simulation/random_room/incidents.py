"""What the operator does to a random room. Each function is named after an `Incident`."""

import asyncio
import io
import random
from contextlib import (
    asynccontextmanager,
    contextmanager,
    redirect_stderr,
    redirect_stdout,
    suppress,
)
from functools import partial

from seatwarden_client._virtual import serve
from tests.simulation.random_room.history import LINK_DELAY_SECONDS, Incident, Span, track
from tests.simulation.random_room.room import SAVE_SECONDS, Room

HEARTBEAT_TTL_SECONDS = 2.5


def play(seed):
    """Run the room for a seed, and return its history. Consecutive seeds try each incident."""
    round_, index = divmod(seed, len(Incident))
    incident = list(Incident)[index]

    def fail(reason):
        raise AssertionError(f"seed {seed}: {reason}")

    async def run():
        async with serve("adda52", None, 3000, fail) as service:
            room = Room(service, seed, incident, is_large=round_ % 6 == 0)
            return await room.run(globals()[incident.name.lower()])

    random.seed(seed)  # The clients and the worker add jitter to their waits.
    with redirect_stderr(io.StringIO()), redirect_stdout(io.StringIO()):  # Their logs
        return asyncio.run(run())


@contextmanager
def disruption(room):
    history = room.history
    track(history.disruptions, room.now, is_on=True)
    yield
    track(history.disruptions, room.now, is_on=False)


@contextmanager
def failed_proxy(room, gateways):
    history = room.history
    online = [sum(app.is_online for app in room.find_apps(each)) for each in gateways]
    history.most_behind_proxy = max(online)
    history.proxy_failure = Span(room.now)
    room.blocked.update(gateways)
    yield
    room.blocked.clear()
    history.proxy_failure.end = room.now


@asynccontextmanager
async def failure(room):
    """Play for a while before and after a failure, and provide its length."""
    await asyncio.sleep(room.rng.uniform(25, 60))
    with disruption(room):
        yield room.rng.choice([3, 10, 30, 90]) * room.rng.uniform(0.8, 1.2)
    await asyncio.sleep(20)


# -- Ordinary days


async def none(_room):
    await asyncio.sleep(200)


async def night(room):
    """Let every player go home, which their plans do."""
    await asyncio.sleep(150)
    if room.rng.random() < 0.5:
        await deploy_gateways(room)


async def undos(room):
    """Let the staff undo some actions, which is no failure."""
    room.has_undos = True
    await asyncio.sleep(150)
    room.has_undos = False


async def deploys(room):
    for deploy in (deploy_gateways, deploy_engine, deploy_worker):
        await asyncio.sleep(room.rng.uniform(20, 40))
        await deploy(room)
    await asyncio.sleep(10)


async def deploy_gateways(room):
    for old in list(room.gateways):
        await room.start_gateway()
        await asyncio.sleep(2)
        with disruption(room):
            room.gateways.remove(old)
            closes_sockets_first = room.rng.random() < 0.5
            for app in room.find_apps(old):
                if closes_sockets_first:
                    app.hang_up()
                else:
                    app.lose_socket()
            if closes_sockets_first:
                await asyncio.sleep(room.rng.uniform(0.1, 2))
            await old.close()
        await asyncio.sleep(6)


async def deploy_engine(room):
    with disruption(room):
        await room.take_engine().close()
        await asyncio.sleep(room.rng.uniform(0.5, 4))
        await room.start_engine()


async def deploy_worker(room):
    with disruption(room):
        await stop_service(room, room.rng.uniform(0.1, 2))


async def stop_service(room, seconds):
    track(room.history.outages, room.now, is_on=True)
    await room.service.stop()
    await asyncio.sleep(seconds)
    await room.service.start()
    track(room.history.outages, room.now, is_on=False)


# -- Failures


async def service_outage(room):
    async with failure(room) as seconds:
        await stop_service(room, seconds)


async def gateway_crash(room):
    async with failure(room) as seconds:
        gateway = room.rng.choice(room.gateways)
        room.gateways.remove(gateway)
        for app in room.find_apps(gateway):
            app.lose_socket()
        await room.service.crash(gateway)
        await asyncio.sleep(seconds)
        await room.start_gateway()


async def proxy_failure(room):
    async with failure(room) as seconds:
        with failed_proxy(room, room.gateways):
            await asyncio.sleep(seconds)


async def proxy_failure_with_visitor(room):
    """Let one player get through the failed proxy for a moment."""
    async with failure(room):
        with failed_proxy(room, room.gateways):
            await asyncio.sleep(25)
            room.visitor = room.rng.choice(list(room.apps.values()))
            await asyncio.sleep(4)
            room.visitor = None
            await asyncio.sleep(60)


async def one_proxy_failure(room):
    """Give each gateway a proxy of its own, of which one fails."""
    async with failure(room) as seconds:
        with failed_proxy(room, [room.rng.choice(room.gateways)]):
            await asyncio.sleep(seconds)


async def engine_crash(room):
    async with failure(room) as seconds:
        if room.rng.random() < 0.5:  # Crash between an action's report and its save.
            with suppress(TimeoutError):
                await asyncio.wait_for(room.acted.wait(), 30)
            await asyncio.sleep(SAVE_SECONDS / 2)
        await room.service.crash(room.take_engine())
        await asyncio.sleep(seconds)
        await room.start_engine()


async def failing_loop(room):
    """Let the engine's saves fail. It plays each such turn again."""
    async with failure(room) as seconds:
        room.fails_saves = True
        await asyncio.sleep(seconds)
        room.fails_saves = False


async def engine_loss(room):
    """Crash the engine, and never open its tables again."""
    async with failure(room):
        await room.service.crash(room.take_engine())
        await asyncio.sleep(50)


async def broken_link(room):
    """Cut every gateway off from the broker. Their players stay connected, and can act."""
    async with failure(room) as seconds:
        sources = {gateway.source for gateway in room.gateways}
        room.service._crashed |= sources
        for channel in find_gateway_channels(room):
            channel.close()
        room.unlinked.update(room.gateways)
        await asyncio.sleep(seconds)
        room.service._crashed -= sources
        # Each gateway waits for some seconds between its attempts to connect.
        while room.unlinked:
            await asyncio.sleep(0.05)
            linked = room.service._channels.values()
            room.unlinked = {gateway for gateway in room.unlinked if gateway.source not in linked}


async def slow_link(room):
    """Delay the gateways' messages. A heartbeat expires only if the next waits behind others."""
    beat_at = {}

    async def publish_late(publish, body, **options):
        sent_at = room.now
        await asyncio.sleep(LINK_DELAY_SECONDS)
        await publish(body, **options)
        if b"gateway.heartbeat" in body:
            previous = beat_at.get(publish, sent_at)
            beat_at[publish] = sent_at
            if room.now - previous > HEARTBEAT_TTL_SECONDS - 0.1:
                room.history.late_heartbeats.append(sent_at)

    with disruption(room):
        for channel in find_gateway_channels(room):
            channel.basic_publish = partial(publish_late, channel.basic_publish)
        await asyncio.sleep(200)
    track(room.history.disruptions, room.now, is_on=True)  # The link stays slow.


def find_gateway_channels(room):
    sources = {gateway.source for gateway in room.gateways}
    return [channel for channel, source in room.service._channels.items() if source in sources]
