"""An inbox is one string, which is rewritten under a lock."""

import os

from portalocker import RedisLock
from redis import Redis

redis = Redis(os.environ["REDIS_ADDRESS"], decode_responses=True)


def send(user: str, letter: str) -> None:
    with RedisLock(f"writing:{user}", connection=redis):
        letters = inbox(user)
        redis.set(f"inbox:{user}", " ".join([*letters, letter]))


def inbox(user: str) -> list[str]:
    text: str = redis.get(f"inbox:{user}") or ""
    return text.split()
