"""Cluster: all agents of a cluster as processes of this machine, which talk over queues through a router."""

import os
import queue
import signal
import socket
import tempfile
import threading
import weakref
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from multiprocessing.context import ForkProcess
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Self

from paxos_impl.agent import Config
from paxos_impl.errors import NodeFailed, SetupError
from paxos_impl.ipc.frames import COUNTS, decode_control
from paxos_impl.ipc.seq_queue import SeqQueue
from paxos_impl.process.agent_process import AgentProcess
from paxos_impl.process.client import TIMEOUT_S, Client, random_client_address
from paxos_impl.process.identity import DirectoryLock, begin_incarnation, make_directory, open_identity, read_identity
from paxos_impl.process.mailbox import Mailbox
from paxos_impl.process.monitor import Monitor
from paxos_impl.process.network import QueueNetwork
from paxos_impl.process.router import Router, attach_to_router
from paxos_impl.settings import Settings, make_configs, make_parts
from paxos_impl.state_machine import StateMachine

_LOCAL_CLUSTER = "local"
_POLL_S = 0.05

_parents_ends: weakref.WeakSet[SeqQueue | socket.socket] = weakref.WeakSet()
"""Every child closes these, so that its peers see the end of their queues when the parent dies."""


def _enter_child() -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # on Ctrl-C, the parent closes the cluster
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    for end in list(_parents_ends):
        end.close()


class Cluster:
    """Runs a replicated state machine in processes of this machine, until it is closed.

    ``machine`` is your class. There are ``nodes`` replicas r0, r1, …, which play all roles. With ``separate_roles``
    there are that many proposers p0…, acceptors a0… and learners l0… instead. A later cluster in the same ``directory``
    continues with the same state; without one, the state is deleted at the end. Raises SetupError or NodeFailed.
    """

    def __init__(
        self,
        machine: Callable[[], StateMachine],
        nodes: int = 3,
        directory: str | os.PathLike[str] | None = None,
        *,
        separate_roles: bool = False,
        settings: Settings | None = None,
    ) -> None:
        configs = make_configs(nodes, separate_roles, settings or Settings())
        self._parts = make_parts(machine)
        self._configs = {config.names[config.node]: config for config in configs}
        self._ready: set[tuple[int, int]] = set()
        """(agent, incarnation) of the agents that have recovered."""
        self._failures: dict[str, str] = {}
        self._reports_lock = threading.Lock()
        self.processes: dict[str, BaseProcess] = {}
        """The latest ``multiprocessing.Process`` of each agent, by name."""
        with ExitStack() as cleanup:
            if directory is None:
                directory = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="paxos-"))
            self._directory = Path(directory).absolute()
            self._prepare_directories(cleanup)
            self._start_router(cleanup)
            cleanup.callback(self._kill_all)
            self._start(list(self._configs))
            self._cleanup = cleanup.pop_all()

    def client(self, timeout_s: float = TIMEOUT_S) -> Client:
        """Return a new client. ``timeout_s`` limits each of its commands."""
        address = random_client_address()
        proposers = next(iter(self._configs.values())).proposers
        return Client(
            _LocalNetwork(Mailbox(self._connect(address, 1), address, 1), proposers, self._trouble), timeout_s
        )

    def kill(self, name: str) -> None:
        """Kill an agent with SIGKILL."""
        process = self.processes[self._known(name)]
        process.kill()
        process.join()

    def restart(self, name: str) -> None:
        """Kill an agent if it runs, start it again, and wait until it has read its log. Raises NodeFailed.

        A replica whose directory was deleted gets the state from the others, and votes again once they have readmitted it.
        """
        self.kill(name)
        self._read_reports(0)
        self._failures.pop(name, None)
        self._start([name])

    def close(self) -> None:
        """Stop all agents. Every command that has returned is already on disk."""
        self._cleanup.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        """Close the cluster. Raises NodeFailed if an agent has stopped on its own, and was not restarted."""
        self._read_reports(0)
        self.close()
        if self._failures and error_type is None:
            raise NodeFailed(self._describe_failures())

    # -- starting -----------------------------------------------------------------------------------------------------

    def _prepare_directories(self, cleanup: ExitStack) -> None:
        """Create all directories before any agent starts, so that a missing one can later be told from a new one."""
        names = list(self._configs)
        try:
            make_directory(self._directory)
            cleanup.enter_context(closing(DirectoryLock(self._directory)))
            identities = [read_identity(path) for path in sorted(self._directory.iterdir()) if path.is_dir()]
            for identity in filter(None, identities):
                if identity.agents != names:
                    raise SetupError(
                        f"{self._directory} holds the agents {', '.join(identity.agents)}, not {', '.join(names)}; "
                        "use the earlier nodes and separate_roles, or another directory"
                    )
            has_run = any(identity and identity.incarnation for identity in identities)
            for name in names:
                open_identity(self._directory / name, _LOCAL_CLUSTER, name, names, rejoin=has_run)
        except OSError as error:
            raise SetupError(f"cannot use the directory {self._directory}: {error}") from error

    def _start_router(self, cleanup: ExitStack) -> None:
        self._control, control_far = SeqQueue.pair()
        self._attach, attach_far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        for end in (self._control, self._attach):
            _parents_ends.add(end)
            cleanup.callback(end.close)

        def route() -> None:
            _enter_child()
            Router(control_far, attach_far).run()

        router = ForkProcess(target=route, name="router", daemon=True)
        with closing(control_far), attach_far:
            router.start()
        cleanup.callback(router.join)
        cleanup.callback(router.kill)

    def _connect(self, address: int, incarnation: int) -> SeqQueue:
        """Return a new queue to the router."""
        if self._attach.fileno() < 0:
            raise SetupError("the cluster is closed")
        near, far = SeqQueue.pair()
        with closing(near):
            attach_to_router(self._attach, address, incarnation, near)
        _parents_ends.add(far)
        return far

    def _start(self, names: list[str]) -> None:
        """Start these agents, and wait until they have recovered."""
        starting = {name: self._spawn(self._configs[name]) for name in names}
        for name, process in starting.items():
            while (process.config.node, process.incarnation) not in self._ready:
                has_exited = not process.is_alive()
                self._read_reports(_POLL_S)
                if name in self._failures:
                    raise NodeFailed(self._describe_failures())
                if has_exited:
                    raise NodeFailed(f"{name} exited with code {process.exitcode} while starting; see its output above")

    def _spawn(self, config: Config) -> AgentProcess:
        name = config.names[config.node]
        directory = self._directory / name
        try:
            identity = open_identity(directory, _LOCAL_CLUSTER, name, list(config.names), rejoin=True)
            incarnation = begin_incarnation(directory, identity)
        except OSError as error:
            raise SetupError(f"cannot use the directory {directory}: {error}") from error
        own_end = self._connect(config.node, incarnation)

        def prepare(mailbox: Mailbox) -> Monitor:
            _parents_ends.discard(own_end)
            _enter_child()
            return _ReportingMonitor(name, mailbox)

        process = AgentProcess(config, incarnation, directory, own_end, prepare, self._parts)
        with closing(own_end):
            process.start()
        self.processes[name] = process
        return process

    # -- watching -----------------------------------------------------------------------------------------------------

    def _read_reports(self, timeout_s: float) -> None:
        """Wait ``timeout_s`` for a report, and handle all that have arrived."""
        names = list(self._configs)
        with self._reports_lock, suppress(queue.Empty, EOFError):
            while self._control.fileno() >= 0:
                frame = self._control.get(timeout=timeout_s)
                timeout_s = 0
                agent, incarnation, *_ = COUNTS.unpack_from(frame)
                word, *details = decode_control(frame)
                if word == "ready":
                    self._ready.add((agent, incarnation))
                else:
                    (self._failures[names[agent]],) = details

    def _describe_failures(self) -> str:
        """The first failure in full, because the others usually repeat it."""
        (name, reason), *others = self._failures.items()
        also = f". Also stopped: {', '.join(other for other, _ in others)}" if others else ""
        return f"{name} has stopped: {reason}{also}"

    def _trouble(self) -> str:
        self._read_reports(0)
        if self._failures:
            return self._describe_failures()
        dead = [name for name, process in self.processes.items() if not process.is_alive()]
        return f"not running: {', '.join(dead)}" if dead else ""

    def _known(self, name: str) -> str:
        if name not in self._configs:
            raise SetupError(f"the cluster has no agent {name!r}; it has {', '.join(self._configs)}")
        return name

    def _kill_all(self) -> None:
        for name in self.processes:
            self.kill(name)


class _ReportingMonitor(Monitor):
    """Reports to the ``Cluster`` when the agent is ready, and why it stops."""

    def __init__(self, name: str, mailbox: Mailbox) -> None:
        super().__init__(name)
        self._mailbox = mailbox

    def on_ready(self) -> None:
        self._mailbox.report("ready")

    def on_exit(self, code: int, error: Exception | None) -> int:
        if error is not None:
            with suppress(EOFError):
                self._mailbox.report("failed", str(error) or type(error).__name__)
        return code


class _LocalNetwork(QueueNetwork):
    """Implements ``ClientNetwork``."""

    def __init__(self, mailbox: Mailbox, servers: tuple[int, ...], trouble: Callable[[], str]) -> None:
        super().__init__(mailbox)
        self.address = mailbox.address
        self.servers = servers
        self.trouble = trouble
        self.close = weakref.finalize(self, mailbox.queue.close)
