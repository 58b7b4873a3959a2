"""Faults on real processes, using psutil: kill, pause, stutter and hog.

Each one can be undone. Whether it took effect is decided elsewhere (``faults/observation.py``).

Injected: SIGKILL; SIGSTOP and SIGCONT; repeated short stops; one CPU shared with busy loops. Not injected: anything
inside the process, memory pressure, priorities.

Rules
-----
* A process is identified by pid *and* start time, so that an unrelated process that reuses the pid is never signalled.
* Nothing is reaped here: that is done by whoever started the processes.
* All processes are signalled first. Each is then polled until its state shows the effect, for at most ``CONFIRM_S``: a
  stop takes effect only when the process is next scheduled, some milliseconds later on a busy machine.
* Undoing a fault twice is the same as once, and does nothing to a process that is gone.
* The helpers for ``stutter`` and ``hog`` are separate processes that end when the harness dies (``stutterer.py`` says
  why), so that no process stays stopped and no core stays busy.
"""

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from multiprocessing.connection import wait as wait_readable
from pathlib import Path
from subprocess import PIPE
from typing import NamedTuple

import psutil

from harness.host import procfs
from harness.host.procfs import GONE, STOPS
from nemesis.backend_interface import Evidence, NotSupported

CONFIRM_S = 2.0
"""Longest wait for an effect, for all processes of one call together."""
_POLL_S = 0.0005
_LISTS_CHILDREN = Path("/proc/thread-self/children").exists()
_STUTTERER_START_S = 10.0
_MAX_SPARE_STUTTERERS = 7
_STUTTERER = str(Path(__file__).with_name("stutterer.py"))
_HOG = "import os, sys\nwhile os.getppid() == int(sys.argv[1]):\n    for _ in range(100000): pass\n"


Identity = tuple[int, float]
"""A process's pid and start time."""


class Victim:
    """A process that faults can target. ``name`` is the name of its node."""

    def __init__(self, name: str, pid: int) -> None:
        """Raises psutil.NoSuchProcess if it is gone already."""
        self.name = name
        self.process = psutil.Process(pid)
        self.identity: Identity = (pid, self.process.create_time())

    def state(self) -> str:
        """See ``procfs.state``."""
        return _state(self.process)

    def members(self) -> list[psutil.Process]:
        """The processes that faults affect."""
        return [self.process]

    def program(self) -> psutil.Process | None:
        """The process that the node's command has started, or None if it is gone."""
        return next(iter(self.members()), None)

    def kill(self) -> None:
        """Send SIGKILL, unless the process is gone. Raises NotSupported if that is not permitted."""
        self._send(self.process, psutil.Process.kill)

    def signal(self, send: Callable[[psutil.Process], None]) -> None:
        """Send a signal, unless the process is gone. Raises NotSupported if that is not permitted."""
        for process in self.members():
            self._send(process, send)

    def _send(self, process: psutil.Process, send: Callable[[psutil.Process], None]) -> None:
        try:
            send(process)
        except psutil.NoSuchProcess:
            return
        except psutil.AccessDenied as error:
            raise NotSupported(f"may not signal {self.name} (pid {process.pid}): {error}") from None


class Tree(Victim):
    """A program and its descendants: everything below ``pid``, the init process of its PID namespace.

    The init process is never stopped, since it reaps the others. When it is killed, the kernel kills them all.
    """

    def members(self) -> list[psutil.Process]:
        processes = self.children()
        for process in processes:  # the list grows during the iteration
            processes += _children(process)
        return processes

    def children(self) -> list[psutil.Process]:
        return _children(self.process)

    def forked(self) -> list[psutil.Process]:
        """The live processes below the program itself."""
        top = self.children()
        return [process for process in self.members() if process not in top and _state(process) != GONE]

    def state(self) -> str:
        if _state(self.process) == GONE:
            return GONE
        return procfs.tree_state([_state(process) for process in self.members()])

    def kill(self) -> None:
        """The kernel kills the others only once init has run.

        Until then they could finish the step that a trigger holds.
        """
        for process in [self.process, *self.members()]:
            self._send(process, psutil.Process.kill)

    def signal(self, send: Callable[[psutil.Process], None]) -> None:
        """Signal all processes, and repeat for any forked meanwhile.

        This ends, because a stopping process cannot fork.
        """
        reached: set[psutil.Process] = set()
        while fresh := [process for process in self.members() if process not in reached]:
            for process in fresh:
                self._send(process, send)
            reached.update(fresh)

    def signal_children(self, send: Callable[[psutil.Process], None]) -> None:
        """Signal only the direct children of ``pid``: the program itself, and its daemonized processes."""
        for process in self.children():
            self._send(process, send)


def _children(process: psutil.Process) -> list[psutil.Process]:
    """Read the children from /proc. psutil would scan every process, which takes seconds on a busy machine."""
    children = []
    with suppress(psutil.NoSuchProcess, FileNotFoundError, ProcessLookupError):
        if not _LISTS_CHILDREN:
            return process.children()
        if not process.is_running():
            return []
        for pid in procfs.children(process.pid):
            with suppress(psutil.NoSuchProcess):
                children.append(psutil.Process(pid))
    return children


def _state(process: psutil.Process) -> str:
    return procfs.state(process.pid) if process.is_running() else GONE  # its pid may have been reused


class ProcessFaults:
    """The active process faults of one run. Not thread-safe. Evidence is keyed by node name."""

    def __init__(self) -> None:
        self._paused: dict[Identity, Victim] = {}
        self._stutters: dict[int, list[_Stutter]] = {}
        self._spare_stutterers: list[subprocess.Popen[bytes]] = []
        self._hogs: dict[int, _Hogs] = {}
        self._pins: dict[Identity, _Pin] = {}

    def kill(self, victims: Sequence[Victim]) -> Evidence:
        """Send SIGKILL.

        The evidence gives each victim's final state, and the milliseconds until that state was observed.
        """
        for victim in victims:
            victim.kill()
            self._paused.pop(victim.identity, None)
        return _confirm(victims, lambda state: state == GONE)

    def pause(self, victims: Sequence[Victim]) -> Evidence:
        """Send SIGSTOP. The evidence is as for ``kill``."""
        for victim in victims:
            for stutter in self._stutters_of(victim):
                stutter.hold()
            if victim.state() != GONE:
                self._paused[victim.identity] = victim
            victim.signal(psutil.Process.suspend)
        return _confirm(victims, lambda state: state in (*STOPS, GONE))

    def resume(self, victims: Sequence[Victim]) -> Evidence:
        """Send SIGCONT. The evidence is as for ``kill``."""
        for victim in victims:
            victim.signal(psutil.Process.resume)
        evidence = _confirm(victims, lambda state: state not in STOPS)
        for victim in victims:
            self._paused.pop(victim.identity, None)
            for stutter in self._stutters_of(victim):
                stutter.release()
        return evidence

    def is_paused(self, victim: Victim) -> bool:
        return victim.identity in self._paused

    def forget_pause(self, victim: Victim) -> None:
        """End the victim's pause without a signal, because it belongs to a tree that is still paused."""
        self._paused.pop(victim.identity, None)
        for stutter in self._stutters_of(victim):
            stutter.release()

    def prepare_stutters(self, victims: int) -> None:
        """Start helpers ahead of time. Starting one during the load delays its fault, and takes the nodes' processors."""
        self._spare_stutterers += [_start_stutterer() for _ in range(min(victims, _MAX_SPARE_STUTTERERS))]

    def _take_stutterer(self) -> subprocess.Popen[bytes]:
        return self._spare_stutterers.pop(0) if self._spare_stutterers else _start_stutterer()

    def stutter(self, fault: int, victims: Sequence[Victim], running: float, period_ns: int) -> Evidence:
        """Stop each victim for a share of every period, until ``end_stutter``. Returns at the first stop."""
        started = self._stutters.setdefault(fault, [])
        fresh = []
        evidence: Evidence = {}
        for victim in victims:
            if victim.state() == GONE:
                evidence[victim.name] = {"state": GONE}
                continue
            try:
                stutter = _Stutter(victim, running, period_ns, self._take_stutterer)
            except ProcessLookupError:  # it has exited since the check above
                evidence[victim.name] = {"state": GONE}
                continue
            started.append(stutter)
            fresh.append(stutter)
            evidence[victim.name] = {"stutterer_pid": stutter.pid}
        # A helper can take seconds to start on a busy machine. None begins before all are ready.
        for stutter in fresh:
            stutter.await_start()
        for stutter in fresh:
            if stutter.victim.identity not in self._paused:
                stutter.release()
        return evidence

    def end_stutter(self, fault: int) -> Evidence:
        """End a stutter. The evidence gives the stops sent and observed, the time spent stopped, and the total time."""
        stutters = self._stutters.pop(fault, [])
        for stutter in stutters:
            stutter.quit()
        return {stutter.victim.name: stutter.end(held=stutter.victim.identity in self._paused) for stutter in stutters}

    def held_nodes(self) -> set[str]:
        """The nodes with a process that a fault may have stopped. Another thread may call this."""
        stutters = [stutter for group in list(self._stutters.values()) for stutter in group]
        return {victim.name for victim in list(self._paused.values())} | {stutter.victim.name for stutter in stutters}

    def _stutters_of(self, victim: Victim) -> list[_Stutter]:
        return [
            stutter
            for group in self._stutters.values()
            for stutter in group
            if stutter.victim.identity == victim.identity
        ]

    def hog(self, fault: int, victims: Sequence[Victim], hogs: int) -> Evidence:
        """Pin all victims to one CPU, together with ``hogs`` busy loops, until ``end_hog``."""
        if not hasattr(os, "sched_setaffinity"):
            raise NotSupported("this operating system cannot pin a process to a CPU; use Linux")
        alive = [victim for victim in victims if victim.state() != GONE]
        cpu = max(os.sched_getaffinity(0))
        self._hogs[fault] = group = _Hogs(cpu, alive)
        for victim in alive:
            self._pins.setdefault(victim.identity, _Pin(victim)).add(fault, cpu)
        group.start(hogs)
        gone = {victim.name: {"state": GONE} for victim in victims if victim not in alive}
        return {"cpu": cpu, "hogs": hogs, "pinned": [victim.name for victim in alive], **gone}

    def end_hog(self, fault: int) -> Evidence:
        """End a hog fault.

        The evidence gives the CPU time of the busy loops, and each victim's CPU time and preemptions.
        """
        group = self._hogs.pop(fault, None)
        if group is None:
            return {}
        evidence = group.end()
        for victim in group.victims:
            pin = self._pins.get(victim.identity)
            if pin is not None and pin.remove(fault):
                del self._pins[victim.identity]
        return evidence

    def heal(self, but: Iterable[Victim] = ()) -> Evidence:
        """Undo all active faults, but do not resume the victims in ``but``."""
        evidence: Evidence = {}
        for fault in list(self._stutters):
            evidence |= self.end_stutter(fault)
        while self._spare_stutterers:
            with self._spare_stutterers.pop() as spare:
                spare.kill()
        for fault in list(self._hogs):
            evidence |= self.end_hog(fault)
        left = {victim.identity for victim in but}
        return evidence | self.resume([victim for key, victim in self._paused.items() if key not in left])


def _confirm(victims: Iterable[Victim], shows: Callable[[str], bool]) -> Evidence:
    """Wait until ``shows`` holds for every process's state.

    A process that times out is reported as ``confirmed: false``.
    """
    began = time.monotonic()
    waiting = list(victims)
    evidence: Evidence = {}
    while waiting:
        late = time.monotonic() - began > CONFIRM_S
        for victim in list(waiting):
            state = victim.state()
            if shows(state) or late:
                seen = {"state": state, "ms": round((time.monotonic() - began) * 1000, 2)}
                evidence[victim.name] = seen if shows(state) else {**seen, "confirmed": False}
                waiting.remove(victim)
        if waiting:
            time.sleep(_POLL_S)
    return evidence


def _start_stutterer() -> subprocess.Popen[bytes]:
    # The helper skips `site` to start sooner, so it has to be told where the harness is.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTHON")}
    environment["PYTHONPATH"] = str(Path(procfs.__file__).parents[2])
    command = [sys.executable, "-P", "-S", _STUTTERER]
    return subprocess.Popen(command, stdin=PIPE, stdout=PIPE, bufsize=0, process_group=0, env=environment)


class _Stutter:
    """The helper process that stutters one victim. ``stutterer.py`` describes its arguments and commands."""

    def __init__(
        self, victim: Victim, running: float, period_ns: int, take_helper: Callable[[], subprocess.Popen[bytes]]
    ) -> None:
        """Raises ProcessLookupError if the victim is gone."""
        self.victim = victim
        pid = victim.process.pid
        try:
            start = procfs.stat(pid).start_ticks
        except FileNotFoundError:
            raise ProcessLookupError(pid) from None
        arguments = f"{pid} {start} {running} {period_ns} {os.getpid()}"
        if isinstance(victim, Tree):
            arguments += " tree root" if victim.process in victim.members() else " tree"
        self._child = take_helper()
        self._write(f"{arguments}\n".encode())
        self.pid = self._child.pid
        self._output = b""
        """The helper's output: a byte for each command that it obeyed, then its final report."""

    def await_start(self) -> None:
        if not self._request(b"h", _STUTTERER_START_S):
            self._child.kill()

    def hold(self) -> None:
        """Tell the helper not to resume its victim, and wait for the acknowledgement. Kill the helper if none comes."""
        if not self._request(b"h", CONFIRM_S):
            self._child.kill()

    def release(self) -> None:
        self._request(b"g", CONFIRM_S)

    def quit(self) -> None:
        self._write(b"q")

    def _request(self, command: bytes, timeout_s: float) -> bool:
        """Send a command. Returns whether the helper has obeyed it, or has exited."""
        received = len(self._output)
        return not self._write(command) or self._read_until(lambda: len(self._output) > received, timeout_s)

    def _write(self, command: bytes) -> bool:
        """Returns whether the helper was still there to read the command."""
        assert self._child.stdin is not None
        try:
            self._child.stdin.write(command)
        except BrokenPipeError:
            return False
        return True

    def _read_until(self, enough: Callable[[], bool], timeout_s: float) -> bool:
        """Read the helper's output until ``enough`` holds or it exits. Returns False on a timeout."""
        assert self._child.stdout is not None
        until = time.monotonic() + timeout_s
        while not enough():
            if not wait_readable([self._child.stdout.fileno()], until - time.monotonic()):
                return False
            more = os.read(self._child.stdout.fileno(), 4096)
            if not more:
                return True
            self._output += more
        return True

    def end(self, held: bool) -> Evidence:
        """After ``quit``: await the helper, and resume the victim unless another fault has it ``held``."""
        if not self._read_until(lambda: self._output.endswith(b"}\n"), CONFIRM_S):
            self._child.kill()
        with self._child:  # closes the pipes
            self._child.wait()
        if not held:
            self.victim.signal(psutil.Process.resume)
        report = self._output.strip().rpartition(b"\n")[2]
        evidence: Evidence = json.loads(report) if report.startswith(b"{") else {"ended": "lost", "confirmed": False}
        return evidence


class _Hogs:
    """Busy loops on one CPU. Also remembers the victims' CPU usage at the start, to report the difference."""

    def __init__(self, cpu: int, victims: list[Victim]) -> None:
        self.cpu = cpu
        self.victims = victims
        self._children: list[subprocess.Popen[bytes]] = []
        self._before = {victim.identity: _usage(victim) for victim in victims}
        self._began = time.monotonic()

    def start(self, count: int) -> None:
        for _ in range(count):
            child = subprocess.Popen([sys.executable, "-I", "-S", "-c", _HOG, str(os.getpid())], process_group=0)
            self._children.append(child)
            os.sched_setaffinity(child.pid, {self.cpu})

    def end(self) -> Evidence:
        cpu_s = 0.0
        for child in self._children:
            with suppress(psutil.NoSuchProcess):  # killed externally
                times = psutil.Process(child.pid).cpu_times()
                cpu_s += times.user + times.system
            child.kill()
            child.wait()
        total_s = time.monotonic() - self._began
        evidence: Evidence = {"hog_cpu_ms": round(cpu_s * 1000), "total_ms": round(total_s * 1000)}
        for victim in self.victims:
            after = _usage(victim)
            before = self._before[victim.identity]
            if after is None or before is None:
                evidence[victim.name] = {"state": GONE}
            else:
                cpu_ms = round((after.cpu_s - before.cpu_s) * 1000)
                evidence[victim.name] = {"cpu_ms": cpu_ms, "preempted": after.preemptions - before.preemptions}
        return evidence


class _Usage(NamedTuple):
    cpu_s: float
    preemptions: int


def _usage(victim: Victim) -> _Usage | None:
    """The total usage of the victim's live processes; None if it is gone."""
    if victim.state() == GONE:
        return None
    cpu_s = 0.0
    switches = 0
    for process in victim.members():
        with suppress(psutil.NoSuchProcess):
            times = process.cpu_times()
            cpu_s += times.user + times.system
            switches += process.num_ctx_switches().involuntary
    return _Usage(cpu_s, switches)


class _Pin:
    """Pins the threads of a process to one CPU, and remembers their previous CPU affinity."""

    def __init__(self, victim: Victim) -> None:
        self.victim = victim
        self._faults: set[int] = set()
        self._before: dict[int, set[int]] = {}
        for thread in {victim.process.pid, *self._threads()}:
            with suppress(ProcessLookupError):
                self._before[thread] = os.sched_getaffinity(thread)

    def _threads(self) -> list[int]:
        threads: list[int] = []
        for process in self.victim.members():
            with suppress(psutil.NoSuchProcess):
                threads += [thread.id for thread in process.threads()]
        return threads

    def add(self, fault: int, cpu: int) -> None:
        self._faults.add(fault)
        for thread in self._threads():
            _set_affinity(thread, {cpu})

    def remove(self, fault: int) -> bool:
        """Restore the affinity if no other fault still pins the threads. Returns whether it was restored."""
        self._faults.discard(fault)
        if self._faults:
            return False
        main = self._before.get(self.victim.process.pid)
        if self.victim.state() != GONE:
            for thread in self._threads():
                if allowed := self._before.get(thread, main):  # a new thread gets the main thread's CPUs
                    _set_affinity(thread, allowed)
        return True


def _set_affinity(thread: int, cpus: set[int]) -> None:
    try:
        os.sched_setaffinity(thread, cpus)
    except ProcessLookupError:
        return
    except PermissionError as error:
        raise NotSupported(f"no permission to pin a thread of another process to a CPU: {error}") from None
