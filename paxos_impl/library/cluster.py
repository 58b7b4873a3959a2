"""Cluster: all agents of a cluster as processes of this machine, which talk over queues through a router."""

import atexit
import multiprocessing.process
import os
import resource
import shutil
import signal
import socket
import tempfile
import time
import weakref
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from multiprocessing.connection import wait
from multiprocessing.context import ForkProcess
from multiprocessing.process import BaseProcess
from multiprocessing.util import Finalize
from pathlib import Path
from typing import Self

from paxos_impl.errors import NodeFailed, SetupError
from paxos_impl.ipc.forking import forking
from paxos_impl.ipc.seq_queue import SeqQueue
from paxos_impl.library.admin.console import LocalConsole
from paxos_impl.library.admin.desk import operated
from paxos_impl.library.admin.link import QueueLink
from paxos_impl.library.admin.status import Status
from paxos_impl.library.agent_reports import AgentReports, ReportingMonitor
from paxos_impl.library.clients.blocking import Client
from paxos_impl.library.clients.pool import TIMEOUT_S
from paxos_impl.library.descriptors import Descriptor, drop_descriptors, open_descriptors, shared_descriptors
from paxos_impl.library.founding import check_cluster_directory, record_cluster
from paxos_impl.library.identity import (
    LOCAL_CLUSTER,
    DirectoryLock,
    make_directory,
    open_identity,
    read_identity,
)
from paxos_impl.library.local_directories import begin_incarnations
from paxos_impl.library.safety.parts import make_parts
from paxos_impl.library.safety.replay import check_directory
from paxos_impl.process.agent_process import AgentProcess
from paxos_impl.process.entrance import CLOSED, Entrance, check_open
from paxos_impl.process.mailbox import Mailbox
from paxos_impl.process.monitor import Monitor
from paxos_impl.process.router import Router
from paxos_impl.runtime.config import Config
from paxos_impl.settings import Settings, make_configs
from paxos_impl.state_machine import StateMachine
lazy from paxos_impl.library.clients.asynchronous import AsyncClient

_POLL_S = 0.05
_STOP_S = 5.0
"""When the cluster is closed, an agent is killed once it has been paused, or in one command, for this long."""
_SAVE_S = 3600.0
"""The limit for saving a state."""

_parent_of: weakref.WeakKeyDictionary[BaseProcess, int] = weakref.WeakKeyDictionary()


def _disown_inherited_processes() -> None:
    """When the child of a plain fork exits, multiprocessing would terminate its parent's agents."""
    for process, parent in list(_parent_of.items()):
        if parent != os.getpid():
            multiprocessing.process._children.discard(process)  # type: ignore[attr-defined]


os.register_at_fork(after_in_child=_disown_inherited_processes)
atexit.register(_disown_inherited_processes)  # for a fork in C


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
        self._parts = make_parts(machine, settings, runs_everywhere=True)
        self._configs = {config.names[config.node]: config for config in configs}
        self._machine = machine
        self._owner = os.getpid()
        self._settle_s = 0.0 if directory is None else 2 * configs[0].heartbeat_ns / 1e9
        self.processes: dict[str, BaseProcess] = {}
        """The latest ``multiprocessing.Process`` of each node, by name."""
        with ExitStack() as cleanup:
            given = None if directory is None else Path(directory)
            if directory is None:
                directory = tempfile.mkdtemp(prefix="paxos-")
                # This runs only in this process, and at its exit only after the agents have ended.
                cleanup.callback(Finalize(self, shutil.rmtree, (directory,), {"ignore_errors": True}, exitpriority=-1))
            self._directory = Path(directory).absolute()
            self._prepare_directories(given, cleanup)
            self._shared = shared_descriptors()
            self._start_router(cleanup)
            cleanup.callback(self._kill_all)
            self._start(list(self._configs))
            self._cleanup = cleanup.pop_all()

    def client(self, timeout_s: float = TIMEOUT_S) -> Client:
        """Return a new client. ``timeout_s`` limits each of its commands."""
        return Client(self._entrance().open_network, timeout_s, self._machine)

    def async_client(self, timeout_s: float = TIMEOUT_S) -> AsyncClient:
        """Like ``client``, for asyncio."""
        return AsyncClient(self._entrance().open_network, timeout_s, self._machine)

    def status(self) -> Status:
        """The leader, and the lag and health of each node."""
        return self._console(TIMEOUT_S).status()

    def backup(self, file: str | os.PathLike[str], timeout_s: float = TIMEOUT_S) -> int:
        """Save every command acknowledged so far, for ``restore``. Raises NotExecuted or SetupError."""
        if not all(config.collapsed for config in self._configs.values()):
            raise SetupError("separate roles have no backups; close the cluster, and copy its whole directory")
        return self._console(timeout_s).backup(file)

    def kill(self, name: str) -> None:
        """Kill a node with SIGKILL."""
        if os.getpid() != self._owner:
            raise SetupError("only the process that has created a cluster can kill or restart its nodes")
        process = self.processes[self._known(name)]
        process.kill()
        process.join()

    def restart(self, name: str) -> None:
        """Kill a node if it runs, start it again, and wait until it has read its log. Raises NodeFailed or SetupError.

        A replica whose directory was deleted gets the state from the others, and votes again once they have readmitted it.
        """
        check_open(self._attach)
        self.kill(name)
        running = [process for process in self.processes.values() if process.is_alive()]
        if len(running) <= len(self.processes) // 2:
            check_directory(self._parts, self._configs[name], self._directory / name)  # no majority could correct it
        self._reports.forget(name)
        self._start([name])

    def close(self) -> None:
        """Stop all nodes. Every command that has returned is already on disk. In a forked child, do nothing."""
        if os.getpid() != self._owner:
            return
        with self._cleanup:
            time.sleep(self._settle_s)  # so that the followers learn the last command, and save a state that has it
            self._reports.read()
            self._router.kill()  # the agents stop when their queues end
            closed_s = time.monotonic()
            for process in self.processes.values():
                while process.is_alive() and time.monotonic() < self._stop_deadline_s(closed_s):
                    process.join(_POLL_S)
        self._reports.warn()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        """Close the cluster. Raises NodeFailed if a node has stopped on its own, and was not restarted."""
        self.close()
        if self._reports.failures and error_type is None and os.getpid() == self._owner:
            raise NodeFailed(self._reports.describe_failures())

    # -- starting -----------------------------------------------------------------------------------------------------

    def _prepare_directories(self, given: Path | None, cleanup: ExitStack) -> None:
        """Create all directories before any agent starts, so that a missing one can later be told from a new one."""
        names = list(self._configs)
        try:
            if given is not None:
                check_cluster_directory(given)
            make_directory(self._directory)
            if node := read_identity(self._directory):
                raise SetupError(
                    f"{self._directory} is the directory of the single node {node.agent}; give a Cluster the one that "
                    "contains its nodes, or convert this one with backup_directory and restore"
                )
            cleanup.enter_context(closing(DirectoryLock(self._directory)))
            identities = [read_identity(path) for path in sorted(self._directory.iterdir()) if path.is_dir()]
            for identity in filter(None, identities):
                if identity.agents != names:
                    raise SetupError(
                        f"{self._directory} holds the nodes {', '.join(identity.agents)}, not {', '.join(names)}; "
                        "use the earlier nodes and separate_roles, or another directory"
                    )
            for name, config in self._configs.items():
                check_directory(self._parts, config, self._directory / name, [self._directory / one for one in names])
            has_run = any(identity and identity.incarnation for identity in identities)
            for name in names:
                open_identity(self._directory / name, LOCAL_CLUSTER, name, names, rejoin=has_run)
            if given is not None:
                record_cluster(given)
        except OSError as error:
            raise SetupError(f"cannot use the directory {self._directory}: {error}") from error

    def _start_router(self, cleanup: ExitStack) -> None:
        self._control, control_far = SeqQueue.pair()
        self._attach, attach_far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        for end in (self._control, self._attach):
            cleanup.callback(end.close)
        self._reports = AgentReports(self._control, list(self._configs))
        inherited = open_descriptors()

        def route() -> None:
            self._enter_child(inherited, [control_far.fileno(), attach_far.fileno()])
            _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
            with suppress(ValueError, OSError):  # it needs a descriptor for each client of any process
                resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
            Router(control_far, attach_far).run()

        router = self._router = ForkProcess(target=route, name="router", daemon=True)
        _parent_of[router] = self._owner
        with closing(control_far), attach_far, forking():
            router.start()
        cleanup.callback(router.join)
        cleanup.callback(router.kill)

    def _enter_child(self, inherited: set[Descriptor], own: list[int]) -> None:
        signal.signal(signal.SIGINT, signal.SIG_IGN)  # on Ctrl-C, the parent closes the cluster
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        self._control.close()
        self._attach.close()
        drop_descriptors(inherited, self._shared, own)

    def _entrance(self) -> Entrance:
        """Raises SetupError if the cluster is closed. Each caller gets its own, so that no cycle holds the cluster."""
        check_open(self._attach)
        return Entrance(self._attach, next(iter(self._configs.values())).proposers, self._trouble)

    def _start(self, names: list[str]) -> None:
        """Start these agents, and wait until they have recovered."""
        incarnations = begin_incarnations(self._directory, list(self._configs), names)
        starting = {name: self._spawn(self._configs[name], incarnations[name]) for name in names}
        for name, process in starting.items():
            while (process.config.node, process.incarnation) not in self._reports.ready:
                has_exited = not process.is_alive()
                wait([self._control.fileno()], _POLL_S)
                self._reports.read()
                if name in self._reports.failures:
                    raise NodeFailed(self._reports.describe_failures())
                if has_exited:
                    raise NodeFailed(f"{name} exited with code {process.exitcode} while starting; see its output above")

    def _spawn(self, config: Config, incarnation: int) -> AgentProcess:
        name = config.names[config.node]
        directory = self._directory / name
        own_end = self._entrance().open_queue(config.node, incarnation)
        inherited = open_descriptors()

        def prepare(mailbox: Mailbox) -> Monitor:
            self._enter_child(inherited, [own_end.fileno()])
            return ReportingMonitor(name, mailbox, self._reports.active_s)

        parts = operated(self._parts)
        process = AgentProcess(config, incarnation, directory, own_end, prepare, parts)
        _parent_of[process] = self._owner
        with closing(own_end), forking():
            process.start()
        self.processes[name] = process
        return process

    # -- watching -----------------------------------------------------------------------------------------------------

    def _console(self, timeout_s: float) -> LocalConsole:
        check_open(self._attach)
        return LocalConsole(list(self._configs), self._open_link, timeout_s)

    def _open_link(self, name: str, until_s: float) -> QueueLink:
        if os.getpid() == self._owner and not self.processes[name].is_alive():
            raise ConnectionError("it is not running")
        return QueueLink(self._entrance().open_network(), self._configs[name].node, until_s)

    def _trouble(self) -> str:
        if self._attach.fileno() < 0:
            return CLOSED
        if os.getpid() != self._owner:
            return ""  # the reports and the processes are the parent's
        self._reports.read()
        if failures := self._reports.describe_failures():
            return failures
        problems = []
        for name, command in list(self._reports.slow_commands.items())[:1]:
            problems.append(f"{name} was or is stuck in {command}")
        if dead := [name for name, process in self.processes.items() if not process.is_alive()]:
            problems.append(f"not running: {', '.join(dead)}")
        if without_vote := sorted(self._reports.without_vote):
            problems.append(
                f"{', '.join(without_vote)} lost data, and cannot vote until readmitted by a majority; "
                "without one, recover with backup_directory and restore"
            )
        return "; ".join(problems)

    def _known(self, name: str) -> str:
        if name not in self._configs:
            raise SetupError(f"the cluster has no node {name!r}; it has {', '.join(self._configs)}")
        return name

    def _stop_deadline_s(self, closed_s: float) -> float:
        return min(max(closed_s, self._reports.active_s[0]) + _STOP_S, closed_s + _SAVE_S)

    def _kill_all(self) -> None:
        for name in self.processes:
            self.kill(name)
