"""A thread for work that must leave no trace in a run, such as the first import of a shared module.

The launcher does that work for later runs, and they must not differ from the first.
"""

from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from types import SimpleNamespace
from typing import Any, NoReturn
from zlib import crc32

from harness.backends.isolation.network import CLIENTS_ADDRESS
from harness.programs.in_process.core.interpreter import HOST, Interpreter
from harness.programs.in_process.core.supervisor import Supervisor
from harness.programs.in_process.core.threads import Process, Thread, cpu, leave
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.messages import BOOT_NS
from nemesis.faults.active_links import Links
from nemesis.faults.messages import CLIENTS
from nemesis.plan.data import Virtual

_PID = 2


class _Unscheduled(Thread):
    __slots__ = ()

    def preempt(self) -> None:
        pass

    def limit_polling(self) -> None:
        pass

    def end_turn(self) -> NoReturn:
        leave("a module waits while it is imported")


def _unscheduled_thread() -> Thread:
    log: Any = SimpleNamespace(rows=deque(maxlen=0))
    supervisor: Any = Supervisor(0, log)
    network: Any = SimpleNamespace(links=Links(seed=0))
    machine = Machine(CLIENTS, "clients", CLIENTS_ADDRESS, supervisor, network, Virtual())
    return _Unscheduled(_PID, Process(_PID, machine, None, "", HOST), print)


_THREAD = cpu.thread = _unscheduled_thread()


@contextmanager
def outside_run(interpreter: Interpreter, purpose: str) -> Iterator[None]:
    """The clock, the random bytes and the numbers of objects depend only on ``purpose``."""
    before = cpu.thread, interpreter.serials
    cpu.thread = _THREAD
    _THREAD.scheduler.now = BOOT_NS
    _THREAD.machine.entropy.seed(purpose)
    interpreter.serials = count((1 << 60) + (crc32(purpose.encode()) << 20))
    try:
        with interpreter.activated():
            yield
    finally:
        cpu.thread, interpreter.serials = before
