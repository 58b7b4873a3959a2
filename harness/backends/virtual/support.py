"""Whether this machine can run the backend `virtual`."""

import os
import platform
import re
import signal
import subprocess
import sys
from functools import cache
from pathlib import Path

from harness.backends.python_command import python
from harness.backends.virtual import x86_64

OLDEST_KERNEL = (5, 19)


@cache
def why_not() -> str:
    """Return what this machine lacks and how to fix that, or "" if it is supported."""
    if sys.platform != "linux" or platform.machine() != x86_64.MACHINE:
        return f"virtual time needs Linux on x86-64, and this is {platform.system()} on {platform.machine()}"
    kernel = tuple(int(number) for number in re.findall(r"\d+", platform.release()))
    if kernel < OLDEST_KERNEL:
        major, minor = OLDEST_KERNEL
        return f"virtual time needs Linux {major}.{minor} or newer, and this is {platform.release()}"
    tried = subprocess.run(python(__name__), capture_output=True, text=True, check=False)  # runs _probe
    if tried.returncode:
        return tried.stdout.strip() or f"the probe has failed: {tried.stderr.strip()[-300:]}"
    return ""


def must_be_supported() -> None:
    if missing := why_not():
        from harness.backends.contract import CannotRun

        raise CannotRun(f"this machine cannot run programs in virtual time: {missing}. Until then, use torture run")


def _probe() -> str:
    """Try each kernel feature that the backend needs. This changes the process, so it runs in one of its own."""
    from harness.backends.boxes.namespaces import mount, unshare_all
    from harness.backends.boxes.network import make_box, node_address
    from harness.backends.virtual import seccomp, tracee

    try:
        unshare_all()
    except OSError as error:
        return (
            f"user namespaces are forbidden ({error.strerror}). In Docker, add --security-opt seccomp=unconfined; on "
            "Ubuntu, set kernel.apparmor_restrict_unprivileged_userns=0"
        )
    init = os.fork()  # only a child enters the new PID namespace
    if init != 0:
        _, status = os.waitpid(init, 0)
        os._exit(os.waitstatus_to_exitcode(status))
    try:
        mount("proc", Path("/proc"), "proc")
    except OSError as error:
        return f"/proc cannot be mounted ({error.strerror}). In Docker, add --security-opt systempaths=unconfined"
    try:
        make_box(node_address(0))
    except OSError as error:
        return f"network interfaces cannot be created ({error.strerror}). Load the kernel module: modprobe veth"
    child = os.fork()
    if child == 0:
        signal.pause()
    if tracee.ptrace(tracee.SEIZE, child, None, tracee.OPTIONS):
        return f"ptrace is forbidden ({seccomp.last_error().strerror}). Set kernel.yama.ptrace_scope to 2 or less"
    try:
        seccomp.install(seccomp.ALLOW_EVERYTHING)
    except OSError as error:
        return f"seccomp notifications are not available ({error.strerror}); another supervisor may be using them"
    return ""


if __name__ == "__main__":
    problem = _probe()
    print(problem, flush=True)
    os._exit(1 if problem else 0)
