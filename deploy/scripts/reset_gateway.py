#!/usr/bin/env python3
"""End all the sessions of a gateway that has stopped. Never use this on a running gateway.

The environment variable BROKER_URL must hold the broker's URL, with the user `gateway`.
See "Resetting a gateway" in deploy/docs/runbooks.md.
"""

import argparse
import asyncio
import datetime as dt
import json
import logging
import os
import sys
from uuid import uuid4

try:
    import aio_pika
except ModuleNotFoundError:
    sys.exit("This script needs aio-pika. Use the Python in which seatwarden is installed.")

TIMEOUT_SECONDS = 30


async def reset(url: str, gateway: str) -> None:
    """Publish the gateway's reset to all shards, and wait until RabbitMQ has confirmed it."""
    event = {
        "specversion": "1.0",
        "id": uuid4().hex,
        "source": "/gateways/manual-reset",
        "type": "seatwarden.gateway.reset.v1",
        "time": dt.datetime.now(dt.UTC).isoformat(),
        "data": {"gateway": gateway},
    }
    message = aio_pika.Message(
        json.dumps(event).encode(),
        content_type="application/cloudevents+json",
        delivery_mode=aio_pika.DeliveryMode.PERSISTENT,
        user_id="gateway",
    )
    async with asyncio.timeout(TIMEOUT_SECONDS), await aio_pika.connect(url) as connection:
        channel = await connection.channel(on_return_raises=True)
        exchange = await channel.get_exchange("seatwarden.events.gateway", ensure=False)
        await exchange.publish(message, routing_key="all")


def main() -> None:
    """Reset the gateway that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("gateway", help="the field `gateway` of gateway_without_heartbeats")
    gateway = parser.parse_args().gateway
    url = os.environ.get("BROKER_URL")
    if not url:
        parser.error("set BROKER_URL to the broker's URL")

    # The AMQP library would log a traceback for each error that it also raises.
    logging.disable()
    try:
        asyncio.run(reset(url, gateway))
    except KeyboardInterrupt:
        sys.exit("The reset was not confirmed: interrupted")
    except TimeoutError:
        sys.exit(f"The reset was not confirmed: no answer within {TIMEOUT_SECONDS} seconds")
    except (*aio_pika.exceptions.CONNECTION_EXCEPTIONS, ValueError) as error:
        sys.exit(f"The reset was not confirmed: {error}")
    sys.stdout.write(f"RabbitMQ has confirmed the reset of {gateway}\n")


if __name__ == "__main__":
    main()
