"""Restarts Redis during the first attempt of a job, and shows what is left of that job."""

import logging
import subprocess
import tempfile
import threading
import time

import dramatiq
from dramatiq.brokers.redis import RedisBroker


def start_redis(directory):
    options = ["--port", "0", "--unixsocket", "socket", "--appendonly", "yes", "--logfile", "log"]
    server = subprocess.Popen(["redis-server", *options], cwd=directory)
    time.sleep(1)
    return server


def main(directory):
    server = start_redis(directory)
    broker = RedisBroker(url=f"unix://{directory}/socket")
    dramatiq.set_broker(broker)
    has_stopped = threading.Event()

    @dramatiq.actor(max_retries=None, min_backoff=100, max_backoff=500)
    def job():
        if not has_stopped.is_set():
            server.terminate()
            server.wait()
            has_stopped.set()
        broker.client.incr("done")

    job.send()
    worker = dramatiq.Worker(broker)
    worker.start()
    has_stopped.wait()
    time.sleep(1)
    with start_redis(directory) as restarted:
        time.sleep(15)
        worker.stop()
        stored = sum(broker.client.hlen(name) for name in broker.client.keys("dramatiq:*.msgs"))
        print(f"done: {int(broker.client.get('done') or 0)}, still stored: {stored}")
        restarted.terminate()


if __name__ == "__main__":
    logging.disable()
    with tempfile.TemporaryDirectory() as scratch:
        main(scratch)
