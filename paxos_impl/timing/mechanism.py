"""The base class of the adaptive mechanisms, and the measurements that they share."""

from collections.abc import Callable
from dataclasses import dataclass

from paxos_impl.timing.slow_links import SlowLinks
from paxos_impl.timing.slow_work import SlowWork
from paxos_impl.timing.sync_times import SyncTimes
from paxos_impl.timing.views import LearnerView, ProcessView


@dataclass(eq=False, slots=True)
class Delays:
    """What one process has measured about its disk, its links and its commands."""

    syncs: SyncTimes
    slow_links: SlowLinks
    slow_work: SlowWork
    ask_for_detours: Callable[[list[int], set[int]], bool] = lambda silent, heard: False
    """Tests the links to the silent peers (``detours.py``). Returns False if it is too early for another test."""


@dataclass(eq=False, repr=False)
class Mechanism:
    """Unlike a part of a role, a mechanism has no access to the log."""

    context: ProcessView

    def __post_init__(self) -> None:
        self.config = self.context.config
        self.node = self.config.node
        self.send = self.context.gate.send

    @property
    def local(self) -> LearnerView:
        return self.context.local

    def set_timer(self, name: str, delay_ns: int) -> None:
        self.context.timers[name] = self.context.now_ns + delay_ns
