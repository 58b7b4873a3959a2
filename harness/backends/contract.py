"""The contract between a run and a backend: the backend hosts the nodes and their clients, and owns the clock.

A backend is one class that satisfies ``Backend`` (``BlackBoxBackend`` to run users' programs) and one line in
``registry.py``. ``tests/harness/backends/test_contract.py`` runs against every registered backend.

Rules
* The run reads only the backend's clock, so its behaviour is a deterministic function of the backend's responses.
* Queries (``now_ns``, ``agents``, ``leader``, ``client_totals``, ...) do not change the run. How often they are called
  depends on whether progress is displayed.
* The backend raises ``NotSupported`` for a fault that it cannot inject, ``CannotRun`` for a program that it cannot run,
  ``RunDisturbed`` after interference from outside, and ``BackendError`` if it fails itself. None of these is ever
  reported as a failure of the system under test.
"""

import math
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping
from pathlib import Path
from typing import Any, NamedTuple, Protocol, Self, runtime_checkable

import msgspec

from harness.errors import Disturbed, HarnessFault, UserError
from harness.systems.system import Cluster, System
from nemesis.backend_interface import EndsTheRun, Evidence, FaultHost
from nemesis.plan import Plan

Note = Callable[[str, tuple[str, ...], Evidence], None]
"""Records an unplanned event, such as a crash: (kind, node names, evidence). Its timestamp is ``record_ns()``."""


class BackendError(HarnessFault):
    """The backend's own processes failed, and the run cannot continue.

    The message says which one, and where to look.
    """


class CannotRun(UserError, EndsTheRun):
    """This backend cannot run this program. The message says why, and which backend to use instead. Exit code 2."""


class LimitReached(CannotRun):
    """The run has met a limit of the backend. Once the load has begun, that is its result: INCONCLUSIVE."""


class NeedsTracer(CannotRun):
    """The backend ``in-process`` has met something that only the tracer can run. The run has no result.

    A backend's message is one clause with the user's source line: "it imports the extension module _sqlite3 (store.py:3)".
    """


class RunDisturbed(Disturbed, EndsTheRun):
    """The backend knows that something outside has interfered with the run, which cannot continue."""


class Lull(NamedTuple):
    """In virtual time: the harness would do nothing at a poll before that time, and before so many system calls."""

    until_ns: float = math.inf
    calls: float = math.inf


class WatchedEvent(msgspec.Struct, frozen=True):
    """A node reached an event that a trigger waits for. The node may be blocked there until ``release_hold``."""

    agent: int
    """The node's number."""
    kind: str
    slot: int
    """The log slot, for events of the built-in Paxos; otherwise 0."""
    number: int
    """Tells events of one kind apart, if the backend needs to: the number of a write, for example."""


class Backend(FaultHost, Protocol):
    """The interface of a backend. The methods that inject faults are those of ``nemesis.backend_interface.FaultHost``."""

    # Capabilities. Whether the backend is deterministic is declared in the registry.

    @staticmethod
    def unsupported_kinds() -> Mapping[str, str]:
        """Fault kind -> why it cannot be injected on this machine, and how to fix that. All other kinds work."""

    # Lifecycle.

    @classmethod
    def open(cls, plan: Plan, directory: Path, data: Path, note: Note) -> Self:
        """Prepare a run without starting anything. ``directory`` receives the record, ``data`` the nodes' disks."""

    def start(self) -> None:
        """Start all nodes."""

    def heal_everything(self, broken: frozenset[int] = ..., faults: Collection[int] = ...) -> Evidence:
        """Undo every fault that is still active, and restart the nodes that are down.

        The nodes in ``broken`` and the link faults in ``faults`` stay as they are.
        """

    def network(self) -> Evidence:
        """Counters of the traffic so far."""

    def stop_agents(self) -> None:
        """Stop all nodes at the end of the run."""

    def close(self) -> None:
        """Kill what is left and release everything. Idempotent, and safe in any state."""

    def facts(self) -> Mapping[str, Any]:
        """Extra fields for env.json, such as ``digest`` or the hashes of programs. Called after ``close``."""

    # For the watchdog. These two members are used from the watchdog's thread.

    @property
    def heartbeats(self) -> int:
        """A number that changes while a long call makes progress or waits for the system under test.

        If a call neither returns nor changes it for ``watchdog.STALL_S`` seconds, the harness is considered stalled.
        """

    def abort(self) -> None:
        """Kill the backend's processes without waiting, so that a blocked call fails.

        Only ``close`` and ``facts`` follow.
        """

    # Clock. ``now_ns()`` is the clock on which the plan's faults are scheduled.

    def start_clock(self) -> None:
        """Mark the start of the workload: ``now_ns()`` counts from 0 at this point."""

    @property
    def started_ns(self) -> int:
        """``record_ns()`` at ``start_clock``."""

    def record_ns(self) -> int:
        """The monotonic clock for all timestamps in the run's files, including the clients' history."""

    def step(self, longest_ns: int) -> None:
        """Let time pass, at most ``longest_ns``. The backend chooses how much; it returns early for a watched event."""

    # Triggers.

    @property
    def events(self) -> deque[WatchedEvent]:
        """The watched events that the run has not handled yet."""

    def watch(self, kinds: Iterable[str]) -> None:
        """Report these kinds of event, and no others."""

    def release_hold(self, event: WatchedEvent) -> None:
        """Release the node if it is held at this event."""

    # Clients.

    def send_to_clients(self, word: str) -> None:
        """Send a command to the clients.

        The commands are: ``start`` the load, ``mark`` (count progress from here), ``stop`` it, ``read_back`` the final
        state, or ``finish`` (returns when the history is written).
        """

    def client_totals(self) -> dict[str, int] | None:
        """The workload's counters, or None until the clients have reported after the last command.

        They are invoke, ok, fail, info, in_flight, clients, and progressed (clients served since ``mark``).
        """


@runtime_checkable
class HasDisks(Protocol):
    """Optional for a ``BlackBoxBackend``."""

    def sync_disks(self) -> None:
        """Make everything that the nodes have written so far durable."""

    def files_outside_disk(self, name: str) -> dict[str, Path]:
        """The files that a node has written elsewhere: its path for each -> a path at which the harness can read it."""


@runtime_checkable
class ListsProcesses(Protocol):
    """A backend whose processes are held up whenever their main thread waits for one of the host's processors."""

    def single_threaded_processes(self) -> dict[int, str]:
        """Pid -> its node, or "" for a process that all requests pass through. Another thread calls this."""


@runtime_checkable
class HasProcesses(Protocol):
    def stopped_processes(self) -> set[str]:
        """Describe the run's processes that are stopped, though not by a fault. Called from the watchdog's thread."""


@runtime_checkable
class MeasuresCoverage(Protocol):
    def fault_begins(self) -> None:
        """Start attributing newly covered source lines to faults: they count as reached only under faults."""


@runtime_checkable
class Reseeds(Protocol):
    def reseed(self, seed: int) -> None:
        """See ``Virtual.reseeds``."""


class ClientStatus(Protocol):
    """The reports from the clients of a black-box system."""

    @property
    def nodes(self) -> Mapping[str, str]:
        """Node -> "ready", "refuses", or why it is not ready."""

    @property
    def offered(self) -> tuple[str, ...]:
        """The operations that the system's clients implement. Empty until a client has connected."""

    def has_reported(self) -> bool:
        """Whether the clients have reported since ``start_clients``."""

    def final_reads(self) -> dict[str, str]:
        """Each node's state after ``read_back``.

        It is "answered", "answers" (only partly), "refuses", "asked", or why it did not answer.
        """

    def nothing_is_missing(self) -> bool:
        """Whether the final reads found every acknowledged value on every node."""


class BlackBoxBackend(Backend, Protocol):
    """A backend for programs that a ``System`` describes."""

    @property
    def system(self) -> System: ...

    @property
    def cluster(self) -> Cluster: ...

    @property
    def clients(self) -> ClientStatus: ...

    def start_probe(self) -> None:
        """Keep ``clients.nodes``, ``clients.offered`` and ``leader()`` up to date from now on."""

    def start_clients(self, workload: str) -> None:
        """Create the clients. They send nothing before the command ``start``."""

    # For diagnosing a system that does not start, or does not use its disk.

    @property
    def nodes_listen(self) -> bool:
        """Whether nodes are reached through TCP ports."""

    def processes(self, name: str) -> list[int]:
        """The process ids of a node's program; empty if they cannot be inspected."""

    def redirected_output(self, name: str) -> list[str]:
        """The names of a node's processes whose standard output is a pipe or a file, where programs buffer it."""

    def listening(self, name: str) -> list[tuple[str, int]]:
        """The addresses and ports on which a node accepts TCP connections."""

    def disk_counts(self, name: str) -> dict[str, int] | None:
        """``writes`` and ``syncs`` on a node's disk; None if the backend does not see them."""
