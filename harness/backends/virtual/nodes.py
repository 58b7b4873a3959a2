"""The harness's view of a node in virtual time: it starts and stops the node's programs,
and explains why one has ended."""

from __future__ import annotations

import os
import re
import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec.structs import replace

from harness.backends.contract import CannotRun, Note
from harness.backends.exits import BUG_LINES, exit_evidence
from harness.backends.virtual import x86_64
from harness.backends.virtual.launcher import USE_BOXES
from harness.backends.virtual.limits import limit_message
from harness.backends.virtual.messages import FOLDERS, DiskSetting, Ended, Program
from harness.checkers.blackbox.runtime_errors import reason
from harness.images.signals import signal_name
from harness.record import assertions
from harness.record.log_lines import last_lines
from harness.systems.container import Container
from harness.systems.incarnation import Incarnation, incarnation, source_name
from harness.systems.system import Cluster, Node, System
from nemesis.faults import DISK_COUNTERS, Parameter, steps_as
from nemesis.faults.disks import Conditions, DiskCondition, DiskSteps
from nemesis.port import Evidence

if TYPE_CHECKING:
    from harness.backends.virtual.remote import RemoteSimulation

INHERITED = re.compile(
    r"HOME|USER|LD_LIBRARY_PATH|PYTHONPATH|PYTHONHOME|JAVA_HOME|CLASSPATH|NODE_PATH|(A|T|UB|M)SAN_OPTIONS"
)
"""The environment variables that nodes inherit from the harness.
Any other would make a replay depend on the user's shell."""
FIXED = {"LANG": "C.UTF-8", "TZ": "UTC", "LSAN_OPTIONS": "detect_leaks=0", **x86_64.HIDE_RDRAND_FROM_OPENSSL}
"""Variables that every node gets. LeakSanitizer is off because it needs ptrace for itself."""
FOR_CLIENTS = {"PYTHONDONTWRITEBYTECODE": "1", "JAVA_TOOL_OPTIONS": "-XX:+PerfDisableSharedMem"}
"""Client programs can write to the host's files. These settings disable cache files that would affect the next run."""
PATH_STEP = 1024
REASON_LINES = 2000
"""How many of a program's last lines are searched for the reason why it ended."""


def inherited_environment() -> dict[str, str]:
    return {name: value for name, value in sorted(os.environ.items()) if INHERITED.fullmatch(name)} | FIXED


def padded_path(path: str) -> str:
    """Pad PATH to a fixed length with a missing directory.
    Its length affects a program's memory layout, and so the run."""
    return f"{path}:/nonexistent".ljust((len(path) // PATH_STEP + 1) * PATH_STEP + 16, "/")


@dataclass
class ProgramState:
    """One program of a node: its only one, or a named process."""

    starts: int = 0
    alive: bool = False
    expected_to_die: bool = False
    kept_down: bool = False
    """An active fault has stopped the program."""
    exit_code: int | None = None


class MachineControl:
    def __init__(self, node: Node, system: System, cluster: Cluster, directory: Path, tracer: RemoteSimulation) -> None:
        self.node = node
        self.name = node.name
        self.number = node.number
        self._system = system
        self._cluster = cluster
        self._directory = directory
        self._tracer = tracer
        self.is_job = node not in cluster.nodes
        self.container: Container | None = None
        self.parts: dict[str, ProgramState] = {}
        self.incarnations = 0
        self.wiped = self.stopping = False
        self.conditions = Conditions()
        self.named_files: dict[str, None] = {}
        """Files that the node's commands name, such as scripts."""

    @property
    def up(self) -> bool:
        """Whether a process runs. The node also counts as up if a fault has stopped a named process,
        not the whole node."""
        return any(part.alive or (name and part.kept_down and not self.stopping) for name, part in self.parts.items())

    @property
    def stop_signal(self) -> str:
        return signal_name(self.container.root.stop_signal) if self.container else "SIGTERM"

    def selected(self, process: str) -> list[ProgramState]:
        return [part for name, part in self.parts.items() if process in ("", name)]

    def runs(self, process: str) -> bool:
        return any(part.alive for part in self.selected(process))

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
        self._tracer.prepare_disk(self.number, described.files, empty_disk)
        self.parts = {process.name: self.parts.get(process.name) or ProgramState() for process in described.processes}
        return {"incarnation": self.incarnations} | self._start_parts(described, list(self.parts))

    def revive(self) -> Evidence:
        """Start the named processes that are down, except those that a fault keeps down."""
        down = [name for name, part in self.parts.items() if not part.alive and not part.kept_down]
        if not down:
            return {}
        return {"started": down} | self._start_parts(self._incarnation(empty_disk=False), down)

    def _start_parts(self, described: Incarnation, names: list[str]) -> Evidence:
        for process in (candidate for candidate in described.processes if candidate.name in names):
            name = process.name
            first = process.command[0]
            in_own_folder = ("/" in first and first[0] != "/") or first.startswith(str(FOLDERS))
            if not (self.container or in_own_folder) and not shutil.which(first, path=process.environment["PATH"]):
                return {"error": f"the program {first!r} was not found"}
            part = self.parts[name]
            source = source_name(self.name, name)
            part.starts += 1
            part.alive = True
            part.expected_to_die = part.kept_down = False
            part.exit_code = None
            file = Path(assertions.environment(self._directory, source, part.starts)[assertions.VARIABLE])
            environment = process.environment | {assertions.VARIABLE: str(FOLDERS / assertions.FOLDER / file.name)}
            environment["PATH"] = padded_path(environment["PATH"])
            log = f"{source}.{part.starts}.log"
            if not self.container:
                self.named_files |= dict.fromkeys(part for word in process.command for part in re.split("[=:]", word))
            user = described.user, described.group
            self._tracer.start(self.number, Program(name, process.command, environment, log, *user, process.terminal))
        return {}

    def kill(self, process: str = "") -> None:
        self.expect_end(process)
        self._tracer.kill(self.number, process or None)

    def terminate(self, process: str, upgrade: bool) -> bool:
        """Send the stop signal. Returns whether anything was running."""
        self.node = replace(self.node, upgrades=self.node.upgrades + upgrade)
        self.expect_end(process)
        running = self.runs(process)
        if running:
            self._tracer.terminate(self.number, process or None)
        return running

    def cut_power(self, unsynced: str, seed: int) -> Evidence:
        self.expect_end("")
        return {"state": "gone"} | self._tracer.cut_power(self.number, unsynced, f"{seed}/{self.name}")

    def disk_fault(self, fault: int, kind: str, params: dict[str, Parameter], seed: int) -> Evidence:
        steps = steps_as(kind, DiskSteps)
        if isinstance(steps, DiskCondition):
            self.conditions.add(fault, steps, params)
            self._apply_condition(steps.operation)
            return {"armed": kind, "so_far": self._tracer.disk_counts(self.number)[steps.counter]}
        if steps.operation == "wipe":
            self.wiped = True
            return self._tracer.wipe_disk(self.number)
        return self._tracer.corrupt_disk(self.number, f"{seed}/{self.name}", newest=params.get("record") == "newest")

    def _apply_condition(self, operation: str) -> None:
        self._tracer.set_disk_condition(self.number, DiskSetting(operation), self.conditions.total(operation))

    def heal_disk(self, fault: int) -> Evidence:
        operation = self.conditions.remove(fault)
        if operation:
            self._apply_condition(operation)
        counts = self._tracer.disk_counts(self.number)
        return {name: counts[name] for name in DISK_COUNTERS if name in counts}

    def expect_end(self, process: str) -> None:
        self.stopping |= not process
        for part in self.selected(process):
            part.expected_to_die, part.kept_down = True, bool(process)

    def on_process_end(self, ended: Ended, note: Note) -> None:
        """Raises CannotRun if the likely cause of the exit is an unsupported system call or a disk that is too
        small."""
        part = self.parts[ended.program]
        part.alive = bool(ended.left)
        part.exit_code = part.exit_code or ended.code
        if part.expected_to_die:
            if ended.left:
                self._tracer.terminate(self.number, ended.program)
            return
        source = source_name(self.name, ended.program)
        lines = last_lines(self._directory / "logs" / f"{source}.{part.starts}.log", REASON_LINES)
        if ended.refused and (ended.code or not ended.left):
            printed = f" It printed: {reason(lines)!r:.300}." if lines else ""
            raise CannotRun(
                f"this program cannot run in virtual time: {source} exited with code {part.exit_code} right after it "
                f"called {' and '.join(ended.refused)}, which is not simulated.{printed} {USE_BOXES}"
            )
        if (ended.code or not ended.left) and (size := self._tracer.exhausted_disk_size(self.number)):
            raise CannotRun(limit_message(self.name, "disk", size))
        seen = exit_evidence(part.exit_code, lines[-BUG_LINES:], self._system.bug_line, ended.program)
        if ended.left and part.exit_code:
            self._tracer.kill(self.number, ended.program)
        elif ended.left:
            note("background", (self.name,), seen | {"processes_left": ended.left})
        else:
            note("exit", (source,), seen)
