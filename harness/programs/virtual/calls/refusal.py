"""System calls that this backend cannot simulate.

They fail, and are recorded to help explain a later exit of the program.
"""

import errno

from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.kernel.x86_64 import NAMES


def refuse(thread: Thread, *_: int, detail: str = "", error: int = errno.ENOSYS) -> int:
    name = NAMES.get(thread.syscall, f"system call {thread.syscall}")
    thread.machine.usage.note_refused(f"{name} ({detail})" if detail else name)
    return -error
