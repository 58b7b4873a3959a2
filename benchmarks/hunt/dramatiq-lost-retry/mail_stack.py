"""A worker and Redis. The clients submit their jobs directly."""

import sys
from pathlib import Path
from typing import ClassVar

from dramatiq import Message
from dramatiq.brokers.redis import RedisBroker

from harness import Specification, System, key, operation, unique


class Box(Specification):
    def __init__(self):
        self.mails = set()

    @operation(box=key(), mail=unique())
    def send(self, box, mail):
        self.mails.add(mail)

    @operation(box=key(), stale=True)
    def delivered(self, box):
        return self.mails


class Client:
    def __init__(self, address):
        self._broker = RedisBroker(url=f"redis://{address}", middleware=[])

    def send(self, box, mail):
        self._broker.enqueue(Message("default", "deliver", (box, mail), {}, {}))

    def delivered(self, box):
        return [mail.decode() for mail in self._broker.client.smembers(f"box:{box}")]


class Mail(System):
    roles: ClassVar = {"worker": 1, "redis": 1}
    client_roles = ("redis",)
    trusted = ("redis",)

    def command(self, node, cluster):
        if node.role == "redis":
            return ["redis-server", "--protected-mode", "no", "--appendonly", "yes", "--appendfsync", "always"]
        return [sys.executable, "-m", "dramatiq", "mail_jobs", "--processes=1", "--threads=1"]

    def environment(self, node, cluster):
        return {"REDIS_URL": f"redis://{cluster.nodes[-1].address}", "PYTHONPATH": str(Path(__file__).resolve().parent)}

    def connect(self, node, cluster):
        return Client(node.address)
