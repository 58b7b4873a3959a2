"""The harness's view of a node in virtual time.

It starts and stops the node's programs, and explains why one has ended.
"""

import os
import re
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from harness.backends.contract import LimitReached, Note
from harness.backends.exits import BUG_LINES, EXIT_OUTPUT_LINES, exit_evidence
from harness.backends.restored_files import which
from harness.programs.checks.facts import CHILD_EXIT_NOTE, SIGNAL_NOTE, THREAD_EXIT_NOTE
from harness.programs.checks.runtime_errors import reason
from harness.programs.virtual.kernel import x86_64
from harness.programs.virtual.kernel.limits import limit_message
from harness.programs.virtual.messages import FOLDERS, Accident, ChildEnded, DiskSetting, Ended, Program, ThreadEnded
from harness.programs.virtual.prepared.contents import Entry
from harness.programs.virtual.preparer import Preparer
from harness.programs.virtual.tracer_handle import USE_BOXES
from harness.record import assertions
from harness.record.contacts import CONTACTS
from harness.record.log_lines import last_lines
from harness.record.redaction.masking import cut
from harness.record.unmasked_logs import unmasked
from harness.systems.launching.container import Container
from harness.systems.launching.node_command import Incarnation, Process, incarnation, source_name
from harness.systems.root_files.signals import signal_name
from harness.systems.system import Cluster, Node, System
from nemesis.backend_interface import Evidence
from nemesis.faults import Parameter, errors_at_exit, fault_counts, injected_errors, steps_as
from nemesis.faults.disk_full import ALL_CALLS
from nemesis.faults.disks import Conditions, DiskCondition, DiskSteps
lazy from harness.programs.virtual.remote import RemoteSimulation

INHERITED = re.compile(
    r"HOME|USER|LD_LIBRARY_PATH|PYTHONPATH|PYTHONHOME|JAVA_HOME|CLASSPATH|NODE_PATH|(A|T|UB|M)SAN_OPTIONS"
)
"""The environment variables that nodes inherit from the harness.

Any other would make a replay depend on the user's shell.
"""
FIXED = {"LANG": "C.UTF-8", "TZ": "UTC", "LSAN_OPTIONS": "detect_leaks=0", **x86_64.HIDE_RDRAND_FROM_OPENSSL}
"""Variables that every node gets. LeakSanitizer is off because it needs ptrace for itself."""
FOR_CLIENTS = {"PYTHONDONTWRITEBYTECODE": "1", "JAVA_TOOL_OPTIONS": "-XX:+PerfDisableSharedMem"}
"""Client programs can write to the host's files. These settings disable cache files that would affect the next run."""
PATH_STEP = 1024
REASON_LINES = 2000
"""How many of a program's last lines are searched for the reason why it ended."""


def inherited_environment() -> dict[str, str]:
    return {name: os.environ[name] for name in sorted(filter(INHERITED.fullmatch, os.environ))} | FIXED


def padded_path(path: str) -> str:
    """Pad PATH to a fixed length with a missing directory.

    Its length affects a program's memory layout, and so the run.
    """
    rounded_up = (len(path) // PATH_STEP + 1) * PATH_STEP
    room_for_suffix = 16
    return f"{path}:/nonexistent".ljust(rounded_up + room_for_suffix, "/")


@dataclass
class ProgramState:
    """One program of a node: its only one, or a named process."""

    starts: int = 0
    alive: bool = False
    expected_to_die: bool = False
    kept_down: bool = False
    """An active fault has stopped the program."""
    exit_code: int | None = None
    earlier_disk_errors: int = 0
    """The injected errors that the node's disk had returned before this start."""

    def mark_started(self) -> None:
        self.starts += 1
        self.alive = True
        self.expected_to_die = False
        self.kept_down = False
        self.exit_code = None


class SavedNode(NamedTuple):
    node: Node
    starts: dict[str, int]
    """How often each program has been started."""


class MachineControl:
    """Controls the programs and the disk of one node or job.

    A parameter ``process`` is the name of one program in the system's definition; "" means the whole node.
    """

    def __init__(
        self, node: Node, system: System, cluster: Cluster, directory: Path, simulation: RemoteSimulation
    ) -> None:
        self.node = node
        self.name = node.name
        self.number = node.number
        self._system = system
        self._cluster = cluster
        self._directory = directory
        self._assertions = directory / assertions.FOLDER
        self._simulation = simulation
        self.is_job = node not in cluster.nodes
        self.container: Container | None = None
        self.preparer: Preparer | None = None
        """Set if all of the node is trusted."""
        self.programs: dict[str, ProgramState] = {}
        self.incarnations = 0
        self.wiped = False
        """Whether its disk has been wiped since its last start."""
        self.stopping = False
        """Whether a fault has killed or signalled the whole node since its last start."""
        self.has_looped = False
        """Whether it was killed in an endless loop. It then stays down, since each further loop would take seconds."""
        self.conditions = Conditions()
        self._has_had_disk_fault = False
        """The active faults of its disk."""
        self.named_files: dict[str, None] = {}
        """Files that the node's commands name, such as scripts."""

    @property
    def up(self) -> bool:
        """Whether a process runs.

        The node also counts as up if a fault has stopped a named process, not the whole node.
        """
        for name, program in self.programs.items():  # noqa: SIM110 (a generator costs twice as much)
            if program.alive or (name and program.kept_down and not self.stopping):
                return True
        return False

    @property
    def stop_signal(self) -> str:
        return signal_name(self.container.root.stop_signal) if self.container else "SIGTERM"

    def selected(self, process: str) -> list[ProgramState]:
        return [program for name, program in self.programs.items() if process in ("", name)]

    def runs(self, process: str) -> bool:
        return any(program.alive for program in self.selected(process))

    def _incarnation(self, empty_disk: bool) -> Incarnation:
        inherited = FIXED if self.container else inherited_environment()
        return incarnation(
            self._system, self.node, self._cluster, empty_disk=empty_disk, inherited=inherited, container=self.container
        )

    def start(self) -> Evidence:
        self.incarnations += 1
        self.node = replace(self.node, incarnation=self.incarnations)
        empty_disk = self.wiped or self.incarnations == 1
        described = self._incarnation(empty_disk)
        self.wiped = self.stopping = False
        if self.incarnations == 1 and (contents := self._prepared_disk(described)):
            self._simulation.fill_disk(self.number, described.files, contents)
            described = described.without_preparation()
        else:
            self._simulation.prepare_disk(self.number, described.files, empty_disk)
        self.programs = {
            process.name: self.programs.get(process.name) or ProgramState() for process in described.processes
        }
        return {"incarnation": self.incarnations} | self._start_programs(described, list(self.programs))

    def saved(self) -> SavedNode:
        return SavedNode(self.node, {name: program.starts for name, program in self.programs.items()})

    def restore(self, saved: SavedNode) -> None:
        self.node = saved.node
        self.incarnations = saved.node.incarnation
        self.programs = {name: ProgramState(starts) for name, starts in saved.starts.items()}

    def _prepared_disk(self, described: Incarnation) -> list[Entry] | None:
        first, *others = described.processes
        may_fill_volumes = described.root is not None and described.root.volumes and not others
        if self.preparer is None or not (described.preparation or may_fill_volumes):
            return None
        command = described.preparation or first.command
        environment = first.environment | {"PATH": padded_path(first.environment["PATH"])}
        program = Program(first.name, command, environment, "prepare.log", described.user, described.group)
        return self.preparer.contents(self.number, program, described.files, is_server=not described.preparation)

    def revive(self) -> Evidence:
        """Start the named processes that are down, except those that a fault keeps down."""
        down = [name for name, program in self.programs.items() if not program.alive and not program.kept_down]
        if not down or self.has_looped:
            return {}
        return {"started": down} | self._start_programs(self._incarnation(empty_disk=False), down)

    def _start_programs(self, described: Incarnation, names: list[str]) -> Evidence:
        for process in described.processes:
            if process.name not in names:
                continue
            executable = process.command[0]
            if self._is_missing(executable, process.environment["PATH"]):
                return {"error": f"the program {executable!r} was not found"}
            self._start_program(process, described.user, described.group)
        return {}

    def _start_program(self, process: Process, user: int, group: int) -> None:
        state = self.programs[process.name]
        state.mark_started()
        state.earlier_disk_errors = self._disk_errors()
        source = source_name(self.name, process.name)
        # The node sees its file of assertions at a path that does not depend on the run directory.
        assertions.make_folder(self._assertions)
        file_name = assertions.file_name(source, state.starts)
        environment = process.environment | {assertions.VARIABLE: f"{FOLDERS}/{assertions.FOLDER}/{file_name}"}
        environment["PATH"] = padded_path(environment["PATH"])
        if not self.container:
            for word in process.command:  # such as --config=/etc/store.conf, or /a.jar:/b.jar
                self.named_files |= dict.fromkeys(re.split("[=:]", word))
        log = f"{source}.{state.starts}.log"
        program = Program(process.name, process.command, environment, log, user, group, process.terminal)
        self._simulation.start(self.number, program)

    def _disk_errors(self) -> int:
        return injected_errors(self._simulation.disk_counts(self.number)) if self._has_had_disk_fault else 0

    def _is_missing(self, executable: str, search_path: str) -> bool:
        is_relative = "/" in executable and not executable.startswith("/")
        if self.container or is_relative or executable.startswith(str(FOLDERS)):
            return False  # only the node can see such a file
        return not which(executable, search_path)

    def kill(self, process: str = "") -> None:
        self.expect_end(process)
        self._simulation.kill(self.number, process or None)

    def terminate(self, process: str, upgrade: bool) -> bool:
        """Send the stop signal. Returns whether anything was running."""
        if upgrade:
            self.node = replace(self.node, upgrades=self.node.upgrades + 1)
        self.expect_end(process)
        running = self.runs(process)
        if running:
            self._simulation.terminate(self.number, process or None)
        return running

    def cut_power(self, unsynced: str, seed: int) -> Evidence:
        self.expect_end("")
        return {"state": "gone"} | self._simulation.cut_power(self.number, unsynced, f"{seed}/{self.name}")

    def disk_fault(self, fault: int, kind: str, params: dict[str, Parameter], seed: int) -> Evidence:
        steps = steps_as(kind, DiskSteps)
        if isinstance(steps, DiskCondition):
            self._has_had_disk_fault = True
            self.conditions.add(fault, steps, params)
            self._apply_condition(steps.operation)
            if params.get("calls", ALL_CALLS) != ALL_CALLS:
                self._simulation.deny_space(self.number, str(params["calls"]))
            return {"armed": kind, "so_far": self._simulation.disk_counts(self.number)[steps.counter]}
        if steps.operation == "wipe":
            self.wiped = True
            return self._simulation.wipe_disk(self.number)
        newest = params.get("record") == "newest"
        damage = str(params.get("damage", "bit"))
        return self._simulation.corrupt_disk(self.number, f"{seed}/{self.name}", newest, damage)

    def _apply_condition(self, operation: str) -> None:
        self._simulation.set_disk_condition(self.number, DiskSetting(operation), self.conditions.total(operation))

    def heal_disk(self, fault: int) -> Evidence:
        operation = self.conditions.remove(fault)
        if operation:
            self._apply_condition(operation)
        counts = self._simulation.disk_counts(self.number)
        return fault_counts(counts)

    def expect_end(self, process: str) -> None:
        """Record that a fault stops these programs, so that their exits are not reported as crashes."""
        if not process:
            self.stopping = True
        for program in self.selected(process):
            program.expected_to_die = True
            program.kept_down = bool(process)

    def on_accident(self, accident: Accident, note: Note) -> None:
        said = "\n".join(self._last_lines(accident.program, EXIT_OUTPUT_LINES))
        note(SIGNAL_NOTE, (source_name(self.name, accident.program),), {"signal": accident.signal, "said": said})

    def on_child_end(self, child: ChildEnded | ThreadEnded, now_ns: int, note: Note) -> None:
        if self.is_job or self.programs[child.program].expected_to_die:
            return
        source = source_name(self.name, child.program)
        evidence: Evidence = {"ago_ns": now_ns - child.ended_ns}
        if isinstance(child, ThreadEnded):
            evidence["printed_ago_ns"] = [now_ns - printed_ns for printed_ns in child.printed_ns]
            note(THREAD_EXIT_NOTE, (source,), evidence)
        else:
            evidence |= {"pid": child.pid, "code": child.code, "has_received": child.has_received}
            note(CHILD_EXIT_NOTE, (source,), evidence | {"lived_ns": child.ended_ns - child.began_ns})

    def _last_lines(self, program: str, count: int) -> list[str]:
        log = f"{source_name(self.name, program)}.{self.programs[program].starts}.log"
        return last_lines(unmasked(self._directory / "logs" / log), count)

    def on_process_end(self, ended: Ended, note: Note) -> None:
        """Raises LimitReached if the exit's likely cause is an unsupported system call or too small a disk."""
        program = self.programs[ended.program]
        program.alive = bool(ended.processes_left)
        program.exit_code = program.exit_code or ended.code
        if ended.loop is not None:
            self.has_looped = True
            return
        if program.expected_to_die:
            if ended.processes_left:
                self._simulation.terminate(self.number, ended.program)
            return
        self._on_unexpected_end(program, ended, note)

    def _on_unexpected_end(self, program: ProgramState, ended: Ended, note: Note) -> None:
        source = source_name(self.name, ended.program)
        lines = self._last_lines(ended.program, REASON_LINES)
        has_failed = ended.code or not ended.processes_left  # otherwise it has only become a daemon
        if ended.refused and has_failed:
            printed = f" It printed: {cut(reason(lines), 300)!r}." if lines else ""
            raise LimitReached(
                f"this program cannot run in virtual time: {source} exited with code {program.exit_code} right "
                f"after it called {' and '.join(ended.refused)}, which is not simulated.{printed} {USE_BOXES}"
            )
        if has_failed and (size := self._simulation.exhausted_disk_size(self.number)):
            raise LimitReached(limit_message(self.name, "disk", size))
        evidence = exit_evidence(program.exit_code, lines[-BUG_LINES:], self._system.bug_line, ended.program)
        if ended.processes_left and program.exit_code:
            self._simulation.kill(self.number, ended.program)
        elif ended.processes_left:
            note("background", (self.name,), evidence | {"processes_left": ended.processes_left})
        else:
            evidence |= errors_at_exit(self._simulation.disk_counts(self.number), program.earlier_disk_errors)
            evidence[CONTACTS] = msgspec.to_builtins(self._simulation.contacts_at_exit(self.number, ended.program))
            note("exit", (source,), evidence)
