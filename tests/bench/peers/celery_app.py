"""Celery's worker and, when run as a script, its scheduler. See `task_queues.py`."""

import os
import sys
import threading
from datetime import UTC, datetime

import psycopg
from celery import Celery

is_scheduler = __name__ == "__main__"
local = threading.local()
app = Celery(broker=os.environ["BENCH_URL"])
app.conf.update(
    task_acks_late=True,  # Otherwise a crash could lose a decision.
    task_ignore_result=True,
    worker_prefetch_multiplier=0,  # No limit. A worker holds each delayed task until it is due.
    worker_enable_remote_control=False,
    broker_pool_limit=64,  # A connection for each thread.
    broker_transport_options={"confirm_publish": not is_scheduler},
)


def publish(body: str) -> None:
    with app.producer_or_acquire() as producer:
        producer.publish(body.encode(), routing_key=os.environ["BENCH_QUEUE"], delivery_mode=2)


def close_and_publish(body: str) -> None:
    """Publish only if the turn is still open, so that a player who has acted is not timed out."""
    if not hasattr(local, "database"):
        local.database = psycopg.connect(os.environ["BENCH_DATABASE"], autocommit=True)
    close = "UPDATE turns SET is_open = false WHERE id = %s AND is_open"
    if local.database.execute(close, [int(body.split()[1])]).rowcount:
        publish(body)


task = app.task(close_and_publish if "BENCH_DATABASE" in os.environ else publish, name="time_out")

if is_scheduler:
    for line in sys.stdin:
        task.apply_async([line], eta=datetime.fromtimestamp(float(line.split()[0]), UTC))
    app.close()
