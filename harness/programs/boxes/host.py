"""The harness's view of the boxed processes.

It sends requests to the supervisor, and updates nodes and helpers from the supervisor's notices.
"""

import pickle
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

import psutil

from harness.backends.client_processes import Helper
from harness.backends.contract import BackendError, LimitReached, Note
from harness.backends.exits import BUG_LINES, KILL_NOTE, check_not_killed, exit_evidence
from harness.programs.boxes import messages
from harness.programs.boxes.disks import Disks
from harness.programs.boxes.members import BoxedNode
from harness.programs.boxes.supervisor import Supervisor
from harness.systems.launching.node_command import source_name
from nemesis.backend_interface import Evidence
from nemesis.processes import Tree
from nemesis.triggers.sites import Sighting
from paxos_impl.ipc.seq_queue import SeqQueue


class OnEvent(Protocol):
    def __call__(self, node: int, kind: str, number: int = 0, /) -> None:
        """Receive an event that a trigger may wait for. See ``contract.WatchedEvent``."""


class BoxHost:
    def __init__(
        self, nodes: list[BoxedNode], disks: Disks, logs: Path, bug_line: str, note: Note, on_event: OnEvent
    ) -> None:
        """Start the supervisor."""
        self._nodes = nodes
        self._disks = disks
        self._logs = logs
        self._bug_line = bug_line
        self._note = note
        self._on_event = on_event
        self.supervisor = Supervisor(logs / "supervisor.log")
        self.ready = False
        """Whether the network and the disks have been set up."""
        self.sightings: list[Sighting] | None = None
        """The answer to the last ``ListSites``."""
        self.disk_pids: dict[int, list[int]] = {}
        self._helpers: list[Helper] = []

    def start_helper(self, function: Callable[..., object], arguments: tuple[object, ...]) -> Helper:
        near, far = SeqQueue.pair()
        helper = Helper(len(self._helpers), near)
        self._helpers.append(helper)
        self.supervisor.tell(messages.StartHelper(helper.number, pickle.dumps((function, arguments))), (far.fileno(),))
        far.close()
        return helper

    def close(self) -> None:
        for helper in self._helpers:
            helper.queue.close()
        self.supervisor.close()

    def poll(self) -> None:
        """Apply all pending notices. Raises BackendError."""
        self.supervisor.listen()
        while self.supervisor.pending:
            pid, notice = self.supervisor.pending.popleft()
            match notice:
                case messages.Started() | messages.Ended() | messages.Exited():
                    self._on_process_notice(notice, pid)
                case messages.LogEvent():
                    self._on_event(notice.number, f"said:{notice.event}")
                case messages.SiteReached():
                    self._on_event(notice.number, notice.site)
                case messages.SentKill():
                    self._note(KILL_NOTE, (self._nodes[notice.number].name,), {})
                case messages.SitesListed():
                    self.sightings = notice.sightings
                case messages.Failed(is_limit=True):
                    raise LimitReached(notice.text)
                case messages.Failed() if notice.number == messages.NO_NODE:
                    raise BackendError(notice.text)
                case messages.Failed():
                    self._nodes[notice.number].failure = notice.text
                case messages.Ready():
                    self.ready = True

    def _on_process_notice(self, notice: messages.Started | messages.Ended | messages.Exited, pid: int) -> None:
        match notice:
            case messages.Started(role="helper"):
                self._helpers[notice.number].pid = pid
            case messages.Started(role="disk"):
                self.disk_pids[notice.number] = [pid]
            case messages.Exited(role="helper"):
                self._helpers[notice.number].exit_code = notice.code
                check_not_killed("a client process", notice.code)
            case messages.Exited(role="switch" | "disk"):
                check_not_killed(f"the {notice.role}", notice.code)
                raise BackendError(f"the {notice.role} died with code {notice.code}; see {self._logs}")
            case _ if notice.incarnation != self._nodes[notice.number].incarnation:
                pass  # a late notice about an earlier incarnation
            case messages.Started():
                self._on_started(self._nodes[notice.number], notice.process, pid)
            case messages.Ended():
                self._on_ended(self._nodes[notice.number], notice)
            case messages.Exited():
                self._on_exited(self._nodes[notice.number], notice)

    def _on_started(self, node: BoxedNode, process: str, pid: int) -> None:
        try:
            node.target(process).victim = Tree(node.name, pid)
        except psutil.NoSuchProcess:
            return  # it died at once, and its exit notice follows
        if not process:
            self._on_event(node.id, "started", node.incarnation)

    def _on_ended(self, node: BoxedNode, notice: messages.Ended) -> None:
        """Handle the exit of a program's initial process.

        Its other processes may still be running (see ``exits.py``).
        """
        target = node.target(notice.process)
        target.exit_code = notice.code
        unexpected = not target.expected_to_die and not node.expected_to_die
        if notice.left and unexpected and not notice.code:
            seen = {"code": notice.code, "processes_left": notice.left}
            self._note("background", (node.name,), self._exit_evidence(node, notice.process) | seen)
        elif notice.left and target.victim is not None:
            target.victim.signal(psutil.Process.kill if unexpected else node.ask_to_stop)

    def _on_exited(self, node: BoxedNode, notice: messages.Exited) -> None:
        if not node.alive:
            return
        target = node.target(notice.process)
        ended = (target,) if notice.process else (node, *node.processes.values())
        for gone in ended:
            gone.alive = False
            gone.victim = None
        if target.exit_code is None:
            target.exit_code = notice.code
        if not target.expected_to_die and not node.expected_to_die and not node.failure:
            if target.exit_code:
                self._disks.must_have_had_space(node.id, node.name)
            evidence = self._exit_evidence(node, notice.process) | self._disks.errors_of(node.id, notice.process)
            self._note("exit", (source_name(node.name, notice.process),), evidence)
        node.stop_if_empty()

    def _exit_evidence(self, node: BoxedNode, process: str) -> Evidence:
        return exit_evidence(
            node.target(process).exit_code, node.last_lines(BUG_LINES, process), self._bug_line, process
        )
