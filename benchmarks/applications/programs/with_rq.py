"""Each letter is a job of rq."""

import inboxes
import rq

inbox = inboxes.inbox
letters = rq.Queue("letters", connection=inboxes.redis, default_timeout=5)


def send(user: str, letter: str) -> None:
    letters.enqueue(inboxes.deliver, user, letter, retry=rq.Retry(max=100))


def work() -> None:
    lifetime = "default_worker_ttl" if rq.VERSION.startswith("1.") else "worker_ttl"
    rq.SimpleWorker([letters], connection=inboxes.redis, maintenance_interval=5, **{lifetime: 20}).work()
