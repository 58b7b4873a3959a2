"""Systems that are measured side by side: one file each. This module defines their interface."""

import socket
from contextlib import ExitStack
from pathlib import Path
from typing import Protocol

from benchmarks.measure import Load, Outcome


class System(Protocol):
    """A replicated store of three processes on this machine."""

    @property
    def name(self) -> str: ...

    def missing(self) -> str:
        """The command that installs the system, or "" if it is installed."""

    def remark(self, load: Load) -> str:
        """What a reader must know to compare the figures fairly, if anything."""

    def measure(self, load: Load, directory: Path) -> Outcome:
        """Start the system in the empty ``directory``, apply the load, and stop it. Raises PeerFailed."""


class PeerFailed(Exception):
    """A system could not be measured; the text says what happened and where its log is."""


def free_ports(count: int) -> list[int]:
    """Unused TCP ports on the loopback interface."""
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.socket()) for _ in range(count)]
        for one in sockets:
            one.bind(("127.0.0.1", 0))
        return [int(one.getsockname()[1]) for one in sockets]
