"""The harness's state for each node and its named processes, and the requests that start them."""

import os
import signal
import time
from pathlib import Path

import psutil
from msgspec.structs import replace

from harness.backends.boxes.image_root import ASSERTIONS
from harness.backends.boxes.messages import Program, RestartProcess, Start
from harness.backends.boxes.private_files import boot_id
from harness.backends.contract import CannotRun
from harness.backends.exits import EXIT_OUTPUT_LINES
from harness.backends.real_time import Member
from harness.errors import UserError
from harness.record import assertions
from harness.record.log_lines import last_lines
from harness.systems.container import Container
from harness.systems.incarnation import Incarnation, Process, incarnation, source_name
from harness.systems.system import Cluster, Node, System
from nemesis.port import Evidence


class NamedProcess(Member):
    """One process of a node that runs several.
    ``incarnation`` counts the starts of this process, across node restarts."""

    def __init__(self, node: int, name: str) -> None:
        super().__init__(node, name, "process")
        self.kept_down = False
        """Whether an active fault has stopped this process and prevents its restart."""


class BoxedNode(Member):
    def __init__(self, role: str, node: Node, system: System, cluster: Cluster, directory: Path) -> None:
        super().__init__(node.number, node.name, role)
        self.node = node
        self._system = system
        self._cluster = cluster
        self._directory = directory
        self.processes: dict[str, NamedProcess] = {}
        """Empty if the system has a single ``command``."""
        self.container: Container | None = None
        self.failure = ""
        """Why the node's program could not be started."""
        self.wiped = False
        """Whether the node's disk was wiped.
        If so, the system's initial files are written again before the next start."""
        self.boots = 0
        """How many times the node's machine has rebooted."""

    def part(self, process: str) -> Member:
        """Return the named process, or the whole node if the name is empty."""
        return self.processes[process] if process else self

    @property
    def stop_signal(self) -> int:
        return self.container.root.stop_signal if self.container else signal.SIGTERM

    def ask_to_stop(self, process: psutil.Process) -> None:
        process.send_signal(self.stop_signal)

    def name_or_first(self, process: str) -> str:
        return process or next(iter(self.processes), "")

    def log(self, process: str) -> Path:
        return self._directory / "logs" / f"{source_name(self.name, process)}.{self.part(process).incarnation}.log"

    def stop_if_empty(self) -> None:
        """Kill the node if all its named processes have exited,
        unless an active fault is going to restart one of them."""
        expected = (
            process.alive or (process.kept_down and not self.expected_to_die) for process in self.processes.values()
        )
        if self.victim is not None and self.processes and not any(expected):
            self.expected_to_die = True
            self.victim.kill()

    def last_lines(self, count: int = EXIT_OUTPUT_LINES, process: str = "") -> list[str]:
        """Return the last output of the named process, or else of the first one."""
        return last_lines(self.log(self.name_or_first(process)), count)

    def start_evidence(self, began_s: float) -> Evidence:
        seen: Evidence = {"incarnation": self.incarnation, "ms": round((time.monotonic() - began_s) * 1000, 1)}
        if self.victim is None:
            return {**seen, "exit_code": self.exit_code, "said": "\n".join(self.last_lines())}
        return {**seen, "pid": self.victim.process.pid}

    def describe(self, empty_disk: bool) -> Incarnation:
        """Return how to start this incarnation.
        Raises CannotRun, which ends the run as a user error even during a fault."""
        try:
            inherited = {} if self.container else os.environ
            return incarnation(
                self._system,
                self.node,
                self._cluster,
                empty_disk=empty_disk,
                inherited=inherited,
                container=self.container,
            )
        except UserError as error:
            raise CannotRun(str(error)) from error

    def start_request(self, seed: int) -> Start:
        """Begin the next incarnation and return its request. For the first incarnation, the system's files are already
        on the disk, so that they are not counted as writes by the program."""
        self.begin_incarnation()
        self.node = replace(self.node, incarnation=self.incarnation)
        described = self.describe(empty_disk=self.wiped or self.incarnation == 1)
        files = described.files if self.wiped else {}
        wiped = self.wiped
        self.wiped = False
        self.failure = ""
        named = [process.name for process in described.processes if process.name]
        self.processes = {name: self.processes.get(name) or NamedProcess(self.id, name) for name in named}
        programs = tuple(map(self._program, described.processes))
        boot = boot_id(seed, self.name, self.boots)
        account = (described.user, described.group)
        return Start(
            self.id, self.incarnation, programs, files, *account, boot, described.isolated, described.root, wiped
        )

    def restart_requests(self) -> list[RestartProcess]:
        """Return a request for each named process that is down, unless a fault keeps it down."""
        down = {name for name, process in self.processes.items() if not process.alive and not process.kept_down}
        processes = self.describe(empty_disk=False).processes if down else ()
        return [
            RestartProcess(self.id, self.incarnation, self._program(process))
            for process in processes
            if process.name in down
        ]

    def _program(self, process: Process) -> Program:
        if process.name:
            self.processes[process.name].begin_incarnation()
            self.processes[process.name].kept_down = False
        source = source_name(self.name, process.name)
        start = self.part(process.name).incarnation
        environment = process.environment | assertions.environment(self._directory, source, start)
        if self.container:
            environment[assertions.VARIABLE] = str(ASSERTIONS / Path(environment[assertions.VARIABLE]).name)
        return Program(process.name, process.command, environment, self.log(process.name).name, process.terminal)
