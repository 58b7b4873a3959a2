"""Compatibility members that black-box backends used to inherit from a mixin. They now forward to ``self.clients``."""

from pathlib import Path
from typing import Any

from harness.backends.real_time import RealTimeBackend

GONE_S = RealTimeBackend.death_s

nodes = property(lambda self: self.clients.nodes)
offered = property(lambda self: self.clients.offered)


def clients_are_there(self: Any) -> Any:
    return self.clients.has_reported()


def last_reads(self: Any) -> Any:
    return self.clients.final_reads()


def all_is_there(self: Any) -> Any:
    return self.clients.nothing_is_missing()


class WithLoad:
    directory: Path
    clients: Any
    clients_are_there = clients_are_there
    last_reads = last_reads
    all_is_there = all_is_there

    def order_clients(self, word: str) -> None:
        self.clients.send(word)

    def client_totals(self) -> Any:
        return self.clients.totals()

    def hear_load(self) -> None:
        self.clients.poll_load()
