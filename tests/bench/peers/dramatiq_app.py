"""Dramatiq's worker and, when run as a script, its scheduler. See `task_queues.py`."""

import math
import os
import sys
import time

import dramatiq
import pika
from dramatiq.brokers.rabbitmq import RabbitmqBroker

is_scheduler = __name__ == "__main__"
# A worker moves each due task to another queue, which without a confirm could lose it.
broker = RabbitmqBroker(url=os.environ["BENCH_URL"], confirm_delivery=not is_scheduler)
dramatiq.set_broker(broker)


def publish(body: str) -> None:
    persistent = pika.BasicProperties(delivery_mode=2)
    broker.channel.basic_publish("", os.environ["BENCH_QUEUE"], body.encode(), persistent)


task = dramatiq.actor(publish)

if is_scheduler:
    for line in sys.stdin:
        milliseconds = math.ceil((float(line.split()[0]) - time.time()) * 1000)
        task.send_with_options(args=(line,), delay=max(0, milliseconds))
    broker.close()
