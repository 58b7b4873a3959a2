"""AgentProcess: a proposer, an acceptor, a learner, or a replica that plays all three, as a process."""

import gc
import random
import sys
from collections.abc import Callable
from contextlib import closing, nullcontext
from multiprocessing.context import ForkProcess
from pathlib import Path

from paxos_impl.ipc.seq_queue import SeqQueue
from paxos_impl.node import Node
from paxos_impl.parts import CORRECT, Parts
from paxos_impl.process.files import DirectoryFiles
from paxos_impl.process.host import EventLoop
from paxos_impl.process.mailbox import Mailbox
from paxos_impl.process.monitor import Monitor
from paxos_impl.process.network import Network, QueueNetwork
from paxos_impl.runtime.config import Config
lazy from paxos_impl.library.safety.watchdog import watching_commands

_YOUNG_OBJECTS = 5000
_NEVER = 2**31 - 1


def run_node(
    config: Config,
    incarnation: int,
    directory: Path,
    network: Network,
    monitor: Monitor,
    draw: Callable[[], float],
    parts: Parts,
) -> int:
    """Run an agent in this process, with its log in ``directory``. Returns the exit code."""
    runs_users_code = getattr(parts.store, "runs_users_code", False)  # only the library's `Program` says so
    watchdog = watching_commands(monitor.trace) if runs_users_code else nullcontext()
    with closing(DirectoryFiles(directory)) as files, watchdog:
        node = Node(config, incarnation, files, draw, monitor.trace, parts)
        return EventLoop(node, network, monitor).run()


def collect_only_young_objects() -> None:
    """Spare the garbage collector the log and the key-value store. They have no cycles, and scanning them is slow."""
    gc.set_threshold(_YOUNG_OBJECTS, _NEVER, _NEVER)


class AgentProcess(ForkProcess):
    """One incarnation of an agent, which talks over ``queue``.

    ``prepare`` runs first in the new process, and returns the agent's monitor.
    """

    def __init__(
        self,
        config: Config,
        incarnation: int,
        directory: Path,
        queue: SeqQueue,
        prepare: Callable[[Mailbox], Monitor],
        parts: Parts = CORRECT,
        draw: Callable[[], float] | None = None,
    ) -> None:
        super().__init__(name=config.names[config.node], daemon=True)
        self.config = config
        self.incarnation = incarnation
        self.directory = directory
        self._queue = queue
        self._prepare = prepare
        self._parts = parts
        self._draw = draw or random.Random().random

    def run(self) -> None:
        mailbox = Mailbox(self._queue, self.config.node, self.incarnation)
        monitor = self._prepare(mailbox)
        network = QueueNetwork(mailbox, monitor.on_unreadable)
        sys.exit(run_node(self.config, self.incarnation, self.directory, network, monitor, self._draw, self._parts))
