"""Freezes the cluster for a debugger."""

import os
import signal

from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.tracee import ALL_CHILDREN, DETACH, RESTART_ALWAYS, ptrace


def freeze(machine: Machine) -> list[int]:
    """Stop every process of the machine with SIGSTOP, and stop tracing it; returns their ids."""
    for process in machine.processes:
        for thread in process.threads:
            if thread.notification is not None:  # only a thread in a ptrace stop can be detached
                thread.interrupt()
                thread.respond(RESTART_ALWAYS)
                os.waitpid(thread.tid, ALL_CHILDREN)
        os.kill(process.pid, signal.SIGSTOP)
        for thread in process.threads:
            ptrace(DETACH, thread.tid, None, None)
    return [process.pid for process in machine.processes]
