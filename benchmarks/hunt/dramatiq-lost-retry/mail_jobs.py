"""An idempotent job that may be retried for ever."""

import os

import dramatiq
from dramatiq.brokers.redis import RedisBroker

broker = RedisBroker(url=os.environ["REDIS_URL"])
dramatiq.set_broker(broker)


@dramatiq.actor(max_retries=None, min_backoff=100, max_backoff=500)
def deliver(box, mail):
    broker.client.sadd(f"box:{box}", mail)
