"""A job that is stored in MariaDB delivers the waiting letters each second."""

import os
import signal

import inboxes

inbox = inboxes.inbox


def send(user: str, letter: str) -> None:
    inboxes.redis.hset("waiting", letter, user)


def deliver_all() -> None:
    for letter, user in inboxes.redis.hgetall("waiting").items():
        inboxes.deliver(user.decode(), letter.decode())
        inboxes.redis.hdel("waiting", letter)


def work() -> None:
    # The web servers need not pay for these imports.
    from apscheduler.jobstores.sqlalchemy import SQLAlchemyJobStore
    from apscheduler.schedulers.background import BackgroundScheduler

    url = f"mysql+pymysql://root@{os.environ['MARIADB_ADDRESS']}/test"
    store = SQLAlchemyJobStore(url, engine_options={"pool_pre_ping": True})
    scheduler = BackgroundScheduler(jobstores={"default": store}, jobstore_retry_interval=2, timezone="UTC")
    scheduler.add_job(deliver_all, "interval", seconds=1, id="letters", misfire_grace_time=None, replace_existing=True)
    scheduler.start()
    signal.pause()
