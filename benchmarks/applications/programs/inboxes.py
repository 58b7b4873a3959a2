"""Each inbox is a set in Redis, so a letter may be delivered twice."""

import os

from redis import Redis

redis = Redis(os.environ["REDIS_ADDRESS"], socket_timeout=15)


def deliver(user: str, letter: str) -> None:
    redis.sadd(f"inbox:{user}", letter)


def inbox(user: str) -> list[str]:
    return [letter.decode() for letter in redis.smembers(f"inbox:{user}")]
