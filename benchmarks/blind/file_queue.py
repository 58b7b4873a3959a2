"""One node with the file queue of persist-queue. Choose the release with ``--set store=NAME-VERSION``."""

from typing import ClassVar

from benchmarks.blind.maps import BlindStore
from benchmarks.stores.system import Client


class QueueClient:
    """Ignores the key, because the workload has only one queue."""

    def __init__(self, node):
        self.client = Client(node)

    def enqueue(self, key, value):
        self.client.call("enqueue", value)

    def dequeue(self, key):
        return self.client.call("dequeue")

    def close(self):
        self.client.close()


class FileQueue(BlindStore):
    settings: ClassVar = {"store": ("persist_queue-0.3.5", "persist_queue-0.3.2")}
    actions = ()  # type: ignore[assignment]
    log_events: ClassVar = {}
    excluded_faults = ("power",)  # neither release ever syncs

    def connect(self, node, cluster):
        return QueueClient(node)
