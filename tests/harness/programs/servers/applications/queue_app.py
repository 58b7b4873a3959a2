"""queue_app.py ROLE REDIS_HOST TRAIT ...: a mail service with a job queue on Redis. ``queue_stack.py`` lists the traits."""

import signal
import socket
import sys
import time
from contextlib import suppress
from socketserver import StreamRequestHandler, ThreadingTCPServer

role, host, *traits = sys.argv[1:]


class Redis:
    stream = None

    def call(self, *words):
        """A connection is reused only after a complete reply."""
        stream = self.stream or socket.create_connection((host, 6379), timeout=4).makefile("rw", newline="")
        self.stream = None
        stream.write(f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words))
        stream.flush()
        reply = read_reply(stream)
        self.stream = stream
        return reply


def read_reply(stream):
    line = stream.readline()
    if not line.endswith("\n") or line.startswith("-"):
        raise ConnectionError(line)
    kind, text = line[0], line[1:].strip()
    if text == "-1":
        return None
    if kind == "*":
        return [read_reply(stream) for _ in range(int(text))]
    return stream.readline().strip() if kind == "$" else text


class Handler(StreamRequestHandler):
    def handle(self):
        redis = Redis().call
        with suppress(OSError):
            for line in self.rfile:
                user, _, letter = line.decode().strip().partition(" ")
                if letter:
                    redis("LPUSH", "jobs", f"{user}/{letter}")
                letters = [] if letter else redis("SMEMBERS", f"inbox:{user}")
                self.wfile.write(f"{' '.join(letters)}\n".encode())


class Worker:
    def __init__(self):
        self.redis = Redis().call
        self.last_inbox = None
        self.rebuilt_s = time.monotonic()

    def run(self):
        signal.signal(signal.SIGTERM, self.stop)
        if "recovers-in-two-steps" in traits:
            with suppress(OSError):
                while job := self.redis("LPOP", "claimed"):
                    self.redis("RPUSH", "jobs", job)
        while True:
            try:
                self.work()
            except OSError:
                if "exits" in traits:
                    raise
                time.sleep(0.2)

    def stop(self, *_):
        if "drops-claims-at-sigterm" in traits:
            Redis().call("DEL", "claimed")
        sys.exit()

    def work(self):
        while "recovers" in traits and self.redis("LMOVE", "claimed", "jobs", "LEFT", "RIGHT"):
            pass
        while True:
            if job := self.claim():
                self.deliver(job)
            elif "leases" in traits:
                self.requeue_expired()
            if "rebuilds-in-place" in traits and self.last_inbox and time.monotonic() > self.rebuilt_s + 60:
                self.rebuild()

    def claim(self):
        if "blocks" in traits:
            return self.redis("BLMOVE", "jobs", "claimed", "RIGHT", "LEFT", "2")
        job = self.redis("RPOPLPUSH", "jobs", "claimed")
        if not job:
            time.sleep(2)
        return job

    def deliver(self, job):
        user, letter = job.split("/")
        for _ in range(2):
            if "leases" in traits:
                self.redis("SET", f"lease:{job}", "held", "EX", "1")
            if "slow" in traits:
                time.sleep(0.5)
        if "acknowledges-first" in traits:
            self.redis("LREM", "claimed", "1", job)
        self.last_inbox = f"inbox:{user}"
        self.redis("SADD", self.last_inbox, letter)
        try:
            self.redis("LREM", "claimed", "1", job)
        except ConnectionResetError:
            if "hangs-after-reset" in traits:
                signal.pause()
            raise

    def requeue_expired(self):
        for job in self.redis("LRANGE", "claimed", "0", "-1"):
            if not self.redis("GET", f"lease:{job}"):
                self.redis("RPUSH", "jobs", job)
                self.redis("LREM", "claimed", "1", job)

    def rebuild(self):
        self.rebuilt_s = time.monotonic()
        if letter := self.redis("SPOP", self.last_inbox):
            self.redis("SADD", self.last_inbox, letter)


if role == "worker":
    Worker().run()
ThreadingTCPServer.allow_reuse_address = True
ThreadingTCPServer(("", 8000), Handler).serve_forever()
