"""The tracer's side of the faults on single processes of a node. ``faults.py`` explains the generators.

The parameter ``process`` is the id of one process, or the name of a program with all its processes.
"""

from collections.abc import Iterator, Mapping

from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.tracee import Process, Thread
from nemesis.backend_interface import Evidence, Parameter
from nemesis.targets.child_processes import Child


def children_of(machine: Machine) -> list[Child]:
    forked = [process for process in machine.processes if process.parent is not None and not process.from_hook]
    return [_describe(process) for process in forked]


def _describe(process: Process) -> Child:
    thread = process.threads[0]
    return Child.from_proc(process.pid, *map(thread.proc_file, ("comm", "cmdline", "stat")))


def _threads(machine: Machine, params: Mapping[str, Parameter]) -> list[Thread]:
    wanted = params["process"]
    return [thread for thread in machine.threads() if wanted in (thread.process.pid, thread.process.program)]


def hold(machine: Machine, threads: list[Thread], change: int) -> None:
    for thread in threads:
        thread.held += change
    machine.holds.changed()


def pause_process(machine: Machine, params: Mapping[str, Parameter], seed: int) -> Iterator[Evidence]:
    threads = _threads(machine, params)
    hold(machine, threads, +1)
    yield {"state": "stopped"}
    hold(machine, threads, -1)


def stutter_process(machine: Machine, params: Mapping[str, Parameter], seed: int) -> Iterator[Evidence]:
    """Let the process run only for the share ``running`` of each period."""
    if not _threads(machine, params):
        return
    scheduler = machine.scheduler
    period_ns = int(params["period_ns"])
    stopped_ns = int(period_ns * (1 - float(params["running"])))
    active = True
    held: list[Thread] = []

    def stop() -> None:
        if active:
            held.extend(_threads(machine, params))
            hold(machine, held, +1)
            scheduler.at(scheduler.now + stopped_ns, resume)
            scheduler.at(scheduler.now + period_ns, stop)

    def resume() -> None:
        hold(machine, held, -1)
        held.clear()

    stop()
    yield {"stutters": True}
    active = False
    resume()
