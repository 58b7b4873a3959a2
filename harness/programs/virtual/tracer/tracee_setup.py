"""What a new process does to come under the tracer's control. ``Supervisor.spawn`` is the tracer's side."""

import os
import resource
import signal
import traceback
from collections.abc import Callable, Sequence
from typing import NoReturn

from harness.programs.virtual.calls import FILTER
from harness.programs.virtual.kernel import seccomp, x86_64
from harness.programs.virtual.tracer.instructions import native_function

CANNOT_RUN = 127
"""The exit code of a process whose setup has failed."""
OPEN_FILES = 16_384
MAX_OPEN_FILES = 65_536
"""The soft and the hard limit. Some programs call close for every possible descriptor."""


def become_tracee(
    fds: Sequence[int], prepare: Callable[[], None], run: Callable[[], object], call_filter: bytes = FILTER
) -> NoReturn:
    """In a new process: call ``prepare`` untraced, and then ``run`` under the filter.

    ``fds``: the pipe on which to wait for the tracer, and standard input, output and error."""
    code = CANNOT_RUN
    wait_for_tracer, *standard_streams = fds
    try:
        for number in (signal.SIGCHLD, signal.SIGALRM, signal.SIGINT):
            signal.signal(number, signal.SIG_DFL)
        os.read(wait_for_tracer, 1)
        _turn_off_address_randomization()
        os.setpgid(0, 0)
        for fd, source in enumerate(standard_streams):
            os.dup2(source, fd)
        os.umask(0o022)
        _set_limits()
        stop_for_tracer = native_function(x86_64.BREAKPOINT_FUNCTION)
        prepare()
        listener = seccomp.install(call_filter)
        # The tracer reads the descriptor's number from the argument's register, and takes a duplicate.
        stop_for_tracer(listener)
        os.close(listener)
        run()
        code = 0
    except OSError as error:
        os.write(2, f"{error}\n".encode())
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(code)


def _turn_off_address_randomization() -> None:
    """Raises OSError, since a run with random addresses would not repeat."""
    if seccomp.libc.personality(x86_64.NO_ADDRESS_RANDOMIZATION) < 0:
        raise OSError(f"address randomization cannot be turned off: {seccomp.last_error()}; see torture doctor")


def _set_limits() -> None:
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    _, inherited_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    hard_limit = min(MAX_OPEN_FILES, inherited_limit)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(OPEN_FILES, hard_limit), hard_limit))
