"""The harness's state for each node of the ``boxes`` backend, the requests that start it and the signals that stop it.

A node runs either one program (``System.command``) or several named ones (``System.processes``). A parameter
``process`` holds such a name, or "" for the whole node. ``real_time.Member`` explains the states that both go through.
"""

import os
import signal
import time
from contextlib import suppress
from pathlib import Path

import psutil
from msgspec.structs import replace

from harness.backends.contract import CannotRun
from harness.backends.exits import EXIT_OUTPUT_LINES
from harness.backends.isolation.image_root import ASSERTIONS
from harness.backends.isolation.private_files import boot_id
from harness.backends.real_time import Member
from harness.errors import UserError
from harness.programs.boxes.messages import Program, RestartProcess, Start
from harness.record import assertions
from harness.record.log_lines import last_lines
from harness.record.unmasked_logs import unmasked
from harness.systems.launching.container import Container
from harness.systems.launching.node_command import Incarnation, Process, incarnation, source_name
from harness.systems.system import Cluster, Node, System
from nemesis.backend_interface import Evidence
from nemesis.processes import ProcessFaults, Tree


class NamedProcess(Member):
    """One process of a node that runs several.

    ``incarnation`` counts the starts of this process, across node restarts.
    """

    def __init__(self, node: int, name: str) -> None:
        super().__init__(node, name, "process")
        self.kept_down = False
        """Whether an active fault has stopped this process and prevents its restart."""

    def kill_and_keep_down(self) -> None:
        """Send SIGKILL, without waiting for the exit."""
        self.kept_down = True
        self.expected_to_die = True
        if self.victim is not None:
            self.victim.signal(psutil.Process.kill)
            with suppress(psutil.NoSuchProcess):
                self.victim.process.resume()  # its parent must reap it, even on a paused node


class BoxedNode(Member):
    def __init__(self, role: str, node: Node, system: System, cluster: Cluster, directory: Path) -> None:
        super().__init__(node.number, node.name, role)
        self.spec = node
        """The node as the system's hooks see it."""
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

        If so, the system's initial files are written again before the next start.
        """
        self.boots = 0
        """How many times the node's machine has rebooted."""

    def target(self, process: str) -> Member:
        """Return the named process, or the whole node if the name is empty."""
        return self.processes[process] if process else self

    @property
    def stop_signal(self) -> int:
        return self.container.root.stop_signal if self.container else signal.SIGTERM

    def ask_to_stop(self, process: psutil.Process) -> None:
        process.send_signal(self.stop_signal)

    def terminate(self, process: str, faults: ProcessFaults) -> bool:
        """Send the stop signal, without waiting for the exit. Returns False if the target is not up."""
        if process:
            self.processes[process].kept_down = True
        target = self.target(process)
        if target.victim is None:
            return False
        target.expected_to_die = True
        faults.resume([target.victim])  # a paused program could not handle the signal
        programs = [target]
        if self.processes and not process:
            programs = list(self.processes.values())
        for program in programs:
            if isinstance(program.victim, Tree):
                program.victim.signal_children(self.ask_to_stop)
        self.stop_if_empty()
        return True

    def kill(self) -> None:
        """Send SIGKILL, without waiting for the exit."""
        self.expected_to_die = True
        if self.victim is not None:
            self.victim.kill()

    def kill_before_power_cut(self) -> None:
        """Like ``kill``, but also reach the processes that are forked meanwhile, so that none sees its disk fail."""
        if self.victim is not None:
            self.victim.signal(psutil.Process.kill)
        self.kill()

    def exit_code_of(self, process: str) -> int | None:
        """The exit code of the named process, or else of the first one."""
        return self.target(self._name_or_first(process)).exit_code

    def _name_or_first(self, process: str) -> str:
        return process or next(iter(self.processes), "")

    def log(self, process: str) -> Path:
        return self._directory / "logs" / f"{source_name(self.name, process)}.{self.target(process).incarnation}.log"

    def stop_if_empty(self) -> None:
        """Kill the node if all its named processes have exited.

        The node is spared if an active fault is going to restart one of them.
        """
        processes = self.processes.values()
        if not self.up or not processes or any(process.alive for process in processes):
            return
        awaits_restart = not self.expected_to_die and any(process.kept_down for process in processes)
        if not awaits_restart:
            self.kill()

    def last_lines(self, count: int = EXIT_OUTPUT_LINES, process: str = "") -> list[str]:
        """Return the last output of the named process, or else of the first one."""
        return last_lines(unmasked(self.log(self._name_or_first(process))), count)

    def start_evidence(self, began_s: float) -> Evidence:
        seen: Evidence = {"incarnation": self.incarnation, "ms": round((time.monotonic() - began_s) * 1000, 1)}
        if self.victim is None:
            return {**seen, "exit_code": self.exit_code, "said": "\n".join(self.last_lines())}
        return {**seen, "pid": self.victim.process.pid}

    def describe(self, empty_disk: bool) -> Incarnation:
        """Return how to start this incarnation.

        Raises CannotRun, which ends the run as a user error even during a fault.
        """
        try:
            inherited = {} if self.container else os.environ
            return incarnation(
                self._system,
                self.spec,
                self._cluster,
                empty_disk=empty_disk,
                inherited=inherited,
                container=self.container,
            )
        except UserError as error:
            raise CannotRun(str(error)) from error

    def prepare_start(self, seed: int) -> Start:
        """Begin the next incarnation and return its request.

        For the first incarnation, the system's files are already on the disk, so that they are not counted as writes by
        the program.
        """
        self.begin_incarnation()
        self.spec = replace(self.spec, incarnation=self.incarnation)
        described = self.describe(empty_disk=self.wiped or self.incarnation == 1)
        files = described.files if self.wiped else {}
        wiped = self.wiped
        self.wiped = False
        self.failure = ""
        named = [process.name for process in described.processes if process.name]
        self.processes = {name: self.processes.get(name) or NamedProcess(self.id, name) for name in named}
        return Start(
            node=self.id,
            incarnation=self.incarnation,
            programs=tuple(map(self._prepare_program, described.processes)),
            files=files,
            user=described.user,
            group=described.group,
            boot_id=boot_id(seed, self.name, self.boots),
            isolated=described.isolated,
            root=described.root,
            wiped=wiped,
        )

    def prepare_process_restarts(self) -> list[RestartProcess]:
        """Begin the next incarnation of each named process that is down and may restart, and return the requests."""
        down = {name for name, process in self.processes.items() if not process.alive and not process.kept_down}
        processes = self.describe(empty_disk=False).processes if down else ()
        return [
            RestartProcess(self.id, self.incarnation, self._prepare_program(process))
            for process in processes
            if process.name in down
        ]

    def _prepare_program(self, process: Process) -> Program:
        if process.name:
            self.processes[process.name].begin_incarnation()
            self.processes[process.name].kept_down = False
        source = source_name(self.name, process.name)
        start = self.target(process.name).incarnation
        environment = process.environment | assertions.environment(self._directory, source, start)
        if self.container:
            environment[assertions.VARIABLE] = str(ASSERTIONS / Path(environment[assertions.VARIABLE]).name)
        return Program(process.name, process.command, environment, self.log(process.name).name, process.terminal)
