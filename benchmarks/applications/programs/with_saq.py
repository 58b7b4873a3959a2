"""Each letter is a job of saq, on PostgreSQL."""

import asyncio
import os
import threading

import inboxes
import saq

inbox = inboxes.inbox
loop = asyncio.new_event_loop()
loop_is_free = threading.Lock()


async def open_queue() -> saq.Queue:
    queue = saq.Queue.from_url(f"postgres://mail@{os.environ['POSTGRES_ADDRESS']}/postgres")
    await queue.connect()
    return queue


letters = loop.run_until_complete(open_queue())


async def deliver(_context: object, user: str, letter: str) -> None:
    inboxes.deliver(user, letter)


def send(user: str, letter: str) -> None:
    enqueuing = letters.enqueue("deliver", user=user, letter=letter, timeout=5, retries=100, retry_delay=1)
    with loop_is_free:
        loop.run_until_complete(asyncio.wait_for(enqueuing, timeout=5))


def work() -> None:
    loop.run_until_complete(saq.Worker(letters, [deliver], timers={"sweep": 3}).start())
