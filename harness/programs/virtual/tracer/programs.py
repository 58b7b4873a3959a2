"""Starts a program in a node's box, as a process that the tracer can adopt."""

import os
import signal
from collections.abc import Sequence
from functools import partial

from harness.backends.isolation.namespaces import adopt_orphans, become_user, drop_host_capabilities
from harness.host.syscalls import close_range
from harness.programs.virtual.calls import FILTER, observed_reads, user_calls
from harness.programs.virtual.kernel.identity import Identity
from harness.programs.virtual.kernel.tracee import Process
from harness.programs.virtual.messages import Program
from harness.programs.virtual.tracer.sandbox import Box
from harness.programs.virtual.tracer.tracee_setup import become_tracee


def fork_program(box: Box, program: Program, fds: Sequence[int], *, is_observed: bool = False) -> int:
    """Return the new process's id. ``fds`` are passed to ``become_tracee``."""

    def prepare() -> None:
        box.enter()
        close_range(3)
        for number in (signal.SIGPIPE, signal.SIGXFSZ, signal.SIGQUIT, signal.SIGHUP):
            signal.signal(number, signal.SIG_DFL)
        drop_host_capabilities()
        if box.image is not None:
            adopt_orphans()  # as process 1 of a container does
        if program.user:
            become_user(program.user, program.group)

    call_filter = _filter(may_switch_users=_may_switch_users(box, program), is_observed=is_observed)
    pid = os.fork()
    if pid == 0:
        run = partial(os.execvpe, program.command[0], program.command, program.environment)
        become_tracee(fds, prepare, run, call_filter)
    return pid


def _filter(*, may_switch_users: bool, is_observed: bool) -> bytes:
    if is_observed:
        return observed_reads.filter_for(user_calls.HANDLERS if may_switch_users else ())
    return user_calls.FILTER if may_switch_users else FILTER


def give_identity(process: Process, box: Box, program: Program) -> None:
    """Call this before a process from ``fork_program`` runs."""
    if _may_switch_users(box, program):
        process.identity = Identity()


def _may_switch_users(box: Box, program: Program) -> bool:
    return box.image is not None and program.user == 0
