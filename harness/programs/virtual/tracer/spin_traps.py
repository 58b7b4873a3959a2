"""Notices at once that a thread is back in a loop that makes no system call (``virtual.busy_waits``).

``spinning.py`` needs a tenth of a second to recognize such a loop. So the thread then gets a *trap*: a hardware
breakpoint on one of the loop's instructions. It spins again if it keeps arriving there with the same registers. That
count does not depend on real time. The registers matter because an interpreter runs all loops with the same code.
"""

from collections import Counter

from harness.programs.virtual.kernel import x86_64
from harness.programs.virtual.kernel.tracee import Thread, ptrace

ROUNDS_OF_SPIN = 6
MAX_ARRIVALS = 5_000
"""A thread that arrives this often without spinning has other work now, which its traps would only slow down."""
_MAX_TRAPS = 4
_PEEK_USER = 3
_POKE_USER = 6
_ADDRESSES_AT = 848
_STATUS_AT = _ADDRESSES_AT + 6 * 8
_CONTROL_AT = _ADDRESSES_AT + 7 * 8
"""The offsets of the debug registers in ``struct user``."""
_TRAP_BITS = 0b1111


class SpinTraps:
    def __init__(self) -> None:
        self._arrivals: dict[Thread, Counter[tuple[int, ...]]] = {}
        """How often a thread has had each set of registers at a trap, since its last call or spin."""
        self._since_spin: Counter[Thread] = Counter()

    def add(self, thread: Thread) -> bool:
        """Trap the loop that ``spinning.py`` has just recognized. Returns False if the machine does not allow that."""
        return _set_traps(thread, (*thread.spin_traps, thread.spin_address)[-_MAX_TRAPS:])

    def has_fired(self, thread: Thread) -> bool:
        """Whether a trap has caused the thread's SIGTRAP."""
        if not thread.spin_traps or not ptrace(_PEEK_USER, thread.tid, _STATUS_AT, None) & _TRAP_BITS:
            return False
        ptrace(_POKE_USER, thread.tid, _STATUS_AT, None)
        return True

    def count_arrival(self, thread: Thread) -> bool:
        """Returns whether the thread spins."""
        thread.load_registers()
        thread.calls += 1
        registers = tuple(x86_64.general_registers(thread.registers))
        arrivals = self._arrivals.setdefault(thread, Counter())
        arrivals[registers] += 1
        self._since_spin[thread] += 1
        if arrivals[registers] >= ROUNDS_OF_SPIN:
            arrivals.clear()
            del self._since_spin[thread]
            return True
        if self._since_spin[thread] >= MAX_ARRIVALS:
            del self._since_spin[thread]
            _set_traps(thread, ())
        return False

    def note_call(self, thread: Thread) -> None:
        self._arrivals.pop(thread, None)


def _set_traps(thread: Thread, addresses: tuple[int, ...]) -> bool:
    control = 0
    for slot, address in enumerate(addresses):
        if ptrace(_POKE_USER, thread.tid, _ADDRESSES_AT + 8 * slot, address):
            return False
        control |= 1 << 2 * slot
    if ptrace(_POKE_USER, thread.tid, _CONTROL_AT, control):
        return False
    thread.spin_traps = addresses
    return True
