"""Faults on single processes of a boxed node. This implements ``nemesis.targets.child_processes.ChildHost``."""

from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager, suppress
from pathlib import Path

import psutil

from harness.backends.contract import Note
from harness.backends.exits import KILL_NOTE
from harness.host import procfs, python_memory
from harness.host.procfs import GONE
from harness.programs.boxes.members import BoxedNode
from nemesis.backend_interface import Evidence, Parameter
from nemesis.faults.stutter import Stutter
from nemesis.processes import ProcessFaults, Tree, Victim
from nemesis.targets.child_processes import Child


class ChildFaults:
    def __init__(
        self,
        nodes: list[BoxedNode],
        faults: ProcessFaults,
        listen: Callable[[], None],
        unblocked: Callable[[Iterable[BoxedNode]], AbstractContextManager[None]],
        note: Note,
    ) -> None:
        """``listen`` brings the nodes' states up to date. ``unblocked`` releases their disks for a while."""
        self._nodes = nodes
        self._faults = faults
        self._listen = listen
        self._unblocked = unblocked
        self._note = note
        self._paused: dict[int, list[tuple[BoxedNode, Victim]]] = {}
        """Fault -> the children that it has paused."""

    def children(self, agent: int) -> list[Child]:
        self._listen()
        node = self._nodes[agent]
        trees = [program.victim for program in node.processes.values() or [node]]
        forked = [process for tree in trees if isinstance(tree, Tree) for process in tree.forked()]
        by_age = []
        for process in forked:
            with suppress(psutil.NoSuchProcess, FileNotFoundError, ProcessLookupError):  # it has exited meanwhile
                contents = (procfs.read(process.pid, name) for name in ("comm", "cmdline", "stat"))
                child = Child.from_proc(process.pid, *contents)
                by_age.append((process.create_time(), child))
        return [child for _, child in sorted(by_age)]

    def kill_child(self, agent: int, pid: int) -> Evidence:
        node = self._nodes[agent]
        victims = _victims(node, pid)
        self._note(KILL_NOTE, (node.name,), {})  # a wrapper, such as a shell, passes its child's fate on
        for victim in victims:  # before it is unblocked, so that it does not complete the step at which it is held
            victim.kill()
        with self._unblocked([node]):
            return self._faults.kill(victims)

    def pause_child(self, fault: int, agent: int, pid: int) -> Evidence:
        node = self._nodes[agent]
        victims = _victims(node, pid)
        self._paused.setdefault(fault, []).extend((node, victim) for victim in victims)
        return self._faults.pause(victims)

    def stutter_process(self, fault: int, agent: int, process: int | str, params: dict[str, Parameter]) -> Evidence:
        self._listen()
        return Stutter().begin(self._faults, fault, _victims(self._nodes[agent], process), params)

    def release_processes(self, fault: int) -> Evidence:
        """A child stays paused while another fault pauses it, its program or its node."""
        released = self._paused.pop(fault, [])
        still_paused = {victim.identity for paused in self._paused.values() for _, victim in paused}
        evidence = self._faults.end_stutter(fault)
        for node, victim in released:
            if victim.identity in still_paused:
                continue
            if self._is_in_paused_tree(node, victim):
                self._faults.forget_pause(victim)
            else:
                evidence |= self._faults.resume([victim])
        return evidence

    def _is_in_paused_tree(self, node: BoxedNode, child: Victim) -> bool:
        trees = (member.victim for member in (node, *node.processes.values()))
        return any(tree and self._faults.is_paused(tree) and child.process in tree.members() for tree in trees)


def awaited_locks(pid: int) -> list[int]:
    """A thread that waits for a semaphore is in a call whose first argument is that semaphore's address."""
    addresses = []
    for path in Path(f"/proc/{pid}/task").glob("*/syscall"):
        with suppress(OSError, ValueError):  # it has ended, or is running
            _number, first_argument, *_ = path.read_text().split()
            addresses.append(int(first_argument, 16))
    return python_memory.locks_at(pid, addresses)


def _victims(node: BoxedNode, process: int | str) -> list[Victim]:
    """The child with this pid, or the program with this name. Empty if it is not running."""
    if isinstance(process, str):
        program = node.processes.get(process)
        return [program.victim] if program and program.victim else []
    try:
        victim = Victim(node.name, process)
    except psutil.NoSuchProcess:
        return []
    return [] if victim.state() == GONE else [victim]
