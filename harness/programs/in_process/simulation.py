"""A ``Simulation`` whose programs run in this process."""

import os
import resource
import sys
from collections import defaultdict
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from types import MethodType
from typing import Any, NoReturn

from harness.backends.output_limit import IN_VIRTUAL_TIME, OutputLimit
from harness.host.python_memory import Identity
from harness.programs.in_process.clients import Clients
from harness.programs.in_process.core.interpreter import HOST
from harness.programs.in_process.core.supervisor import Supervisor, processes_of
from harness.programs.in_process.core.threads import Process, leave
from harness.programs.in_process.devices.disk import ModelDisk
from harness.programs.in_process.devices.paths import HOST_FILES
from harness.programs.in_process.devices.pipes import TRAFFIC, new_pipe
from harness.programs.in_process.devices.streams import Null, Output
from harness.programs.in_process.guard import check_memory
from harness.programs.in_process.observing import DirectObserver, DirectStops
from harness.programs.in_process.python.command_line import candidates
from harness.programs.in_process.python.programs import Python
from harness.programs.in_process.stand_ins import semaphores
from harness.programs.virtual.kernel import tracee
from harness.programs.virtual.kernel.call_log import CallLog
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.messages import BOOT_NS, FOLDERS, Ended, Program, Setup
from harness.programs.virtual.runtimes.record import Runtimes
from harness.programs.virtual.tracer.base_simulation import RunningProgram, Simulation
from harness.programs.virtual.tracer.breakpoints import Breakpoints
from harness.programs.virtual.tracer.interleaving import interleave
from harness.record import assertions
from nemesis.backend_interface import Evidence, Parameter
from nemesis.targets.child_processes import Child

_STDOUT, _STDERR = 1, 2
_HELPER = "from multiprocessing.resource_tracker import main;"


class InProcessSimulation(Simulation):
    supervisor: Supervisor  # type: ignore[assignment]
    flush_rows = 1000
    """The process is a new fork, in which each further page of memory costs a fault."""
    buffers_logs = True

    def __init__(self, setup: Setup, python: Python, clients: Clients) -> None:
        directory = Path(setup.directory)
        supervisor: Any = Supervisor(setup.seed, CallLog(directory))
        super().__init__(setup, supervisor)
        self.supervisor.on_end = self._on_end
        self.supervisor.on_thread_end = self.child_ends.add_thread
        self.supervisor.opened = HOST_FILES.opened = set()
        HOST_FILES.record = directory
        self._python = python
        self._clients = clients
        self._first_programs: dict[int, str] = {}
        self._outputs: defaultdict[int, OutputLimit] = defaultdict(lambda: OutputLimit(IN_VIRTUAL_TIME))
        self.breakpoints = Breakpoints(Runtimes())
        """No binary is ever loaded, so it has nothing to do."""
        for machine in self.nodes:
            machine.disk = ModelDisk(machine, Path(setup.scratch, machine.name))
        self.stops = DirectStops(setup.watch.stacks if setup.watch else (), self.scheduler, self.supervisor.log)
        self._observe(self.stops, DirectObserver)

    def __getattr__(self, name: str) -> NoReturn:
        leave(f"the search needs the tracer's `{name}`")

    def _run_until(self, until_ns: int) -> None:
        for mailbox in self._clients.mailboxes:
            mailbox.collect()
        try:
            self._run_threads(until_ns)
        finally:
            HOST.activate()
        self._flush_if_due()

    def _copy_disks(self) -> bool:
        HOST.activate()
        return super()._copy_disks()

    def follow_pipes(self, vote_pattern: str) -> None:
        super().follow_pipes(vote_pattern)
        TRAFFIC.vote_senders = self._vote_senders

    # -- programs

    def start(self, node: int, program: Program) -> int:
        """Start the program on the node and return its process id."""
        machine = self.nodes[node]
        if (program.user, program.group) != (os.getuid(), os.getgid()):
            leave("it runs as another user")
        self._before_start(machine, program)
        environment = {os.fsencode(name): os.fsencode(value) for name, value in program.environment.items()}
        paths = candidates(program.command[0], program.environment)
        process = self._python.start(machine, None, program.name, paths, program.command, environment)
        process.directory = str(FOLDERS / machine.name)
        take = self._log_output(process, program.log)
        keyboard, _ = new_pipe()
        if self._first_programs.setdefault(node, program.name) == program.name and keyboard.incoming:
            self._clients.keyboards[node] = keyboard.incoming
        process.add(keyboard)
        process.add(Output(partial(take, _STDOUT if program.terminal else _STDERR), is_terminal=program.terminal))
        process.add(Output(partial(take, _STDERR), is_terminal=False))
        return process.pid

    def start_helper(self, name: str, call: bytes, queue: int) -> int:
        """Start a process on the clients' machine that calls the pickled function with ``queue``. Returns its id."""

        def take(thread: tracee.Thread, data: bytes) -> None:
            self._running[self.clients, thread.process.program].take(_STDERR, thread, data)

        output = Output(take, is_terminal=True)
        own = {assertions.VARIABLE: str(FOLDERS / assertions.FOLDER / f"{name}.1.jsonl")}
        environment = self.setup.environment | own
        process = self._clients.start(self.clients, name, call, queue, environment, lambda: (Null(), output, output))
        process.directory = self.setup.working_directory
        self._log_output(process, f"{name}.log")
        return process.pid

    def _log_output(self, process: Process, log_name: str) -> Any:
        log = self._open_log(process.machine, log_name)
        take = self._output_to(log, process.machine, log_name)
        self._running[process.machine, process.program] = RunningProgram(log, process.pid, take)
        return take

    def _send_signal(self, process: Any, number: int) -> None:
        if process.threads:
            self.supervisor.send_signal(process, number)

    def _count_output(self, machine: Machine, data: bytes, log_name: str) -> None:
        if self._outputs[machine.number].is_exceeded_by(data, (self.scheduler.now - BOOT_NS) / 1e9):
            leave("it prints without pause")

    def _describe_end(self, process: tracee.Process, ended: Ended) -> Ended:
        return ended

    def interleave(
        self, fault: int, nodes: list[int], params: Mapping[str, Parameter], seed: int, sites: Any
    ) -> Evidence:
        return self._begin(fault, nodes, lambda machine: interleave(machine, params, seed, self.breakpoints, sites))

    # -- queries

    def _process(self, pid: int) -> Process | None:
        return next((one for node in self.nodes for one in processes_of(node) if one.pid == pid), None)

    def children(self, node: int) -> list[Child]:
        return [_as_child(one, one.parent) for one in processes_of(self.nodes[node]) if one.parent]

    def identity_of(self, pid: int) -> Identity | None:
        process = self._process(pid)
        module = process.interpreter.modules.get("multiprocessing.process") if process else None
        current = vars(module).get("_current_process") if module else None
        if current is None or type(current).__name__ == "_MainProcess":
            return None
        target = _name_of(vars(current).get("_target"))
        return Identity(vars(current)["_name"], f"{type(current).__name__} {target}".strip())

    def held_locks(self, pid: int) -> list[int]:
        return semaphores.held_locks(process) if (process := self._process(pid)) else []

    def awaited_locks(self, pid: int) -> list[int]:
        return semaphores.awaited_locks(process) if (process := self._process(pid)) else []

    def redirected_output(self, node: int) -> list[str]:
        outputs = (process.files.get(_STDOUT) for process in processes_of(self.nodes[node]))
        return ["python"] if any(output is not None and not isinstance(output, Output) for output in outputs) else []

    def node_calls(self) -> int:
        """Those of threads that have ended count too."""
        return sum(node.usage.calls for node in self.nodes)

    def services_used_by(self, node: str) -> set[str]:
        return set()

    def request_has_overlapped(self, node: int, event: str) -> bool:
        return False

    def requests_seen(self) -> list[Any]:
        return []

    def finish(self, data: str) -> dict[str, Any]:
        check_memory(self.setup)  # a short run can end before the watchdog looks
        facts = super().finish(data)
        usage = resource.getrusage(resource.RUSAGE_SELF)
        return facts | {
            "refused_calls": [],
            "processor_s": round(usage.ru_utime + usage.ru_stime, 3),
            "tracer_megabytes": usage.ru_maxrss >> 10,
            "programs": [os.path.realpath(sys.executable)],
        }


def _as_child(process: Process, parent: Process) -> Child:
    command = " ".join(process.command)
    return Child(process.pid, "python", command, is_helper=_HELPER in command, parent=parent.pid)


def _name_of(function: object) -> str:
    """As in ``python_memory.py``."""
    if isinstance(function, MethodType):
        return f"{type(function.__self__).__name__}.{function.__name__}"
    return getattr(function, "__qualname__", "")
