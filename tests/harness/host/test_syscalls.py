"""The replacements for system calls that some builds of Python lack."""

import os
import select
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from harness.host import syscalls

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="these are system calls of Linux")


def is_open(fd):
    return Path(f"/proc/self/fd/{fd}").is_symlink()


def test_memory_file_holds_data_and_is_not_inherited():
    with os.fdopen(syscalls.memfd_create("example"), "w+b", buffering=0) as file:
        file.write(b"data")
        assert os.pread(file.fileno(), 9, 0) == b"data"
        assert not os.get_inheritable(file.fileno())


def test_pidfd_signals_its_process_and_reports_the_exit():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
        pidfd = syscalls.pidfd_open(process.pid)
        assert not select.select([pidfd], [], [], 0)[0]
        syscalls.pidfd_send_signal(pidfd, signal.SIGTERM)
        assert select.select([pidfd], [], [], 60)[0]
    assert process.returncode == -signal.SIGTERM
    with pytest.raises(ProcessLookupError):
        syscalls.pidfd_send_signal(pidfd, signal.SIGTERM)
    os.close(pidfd)


@pytest.mark.parametrize("has_system_call", [True, False])
def test_close_range_closes_only_its_range(has_system_call, monkeypatch):
    if not has_system_call:
        monkeypatch.setattr(syscalls, "_CLOSE_RANGE", -1)
    first = max(int(path.name) for path in Path("/proc/self/fd").iterdir()) + 10
    fds = [os.dup2(2, first + offset) for offset in range(4)]
    syscalls.close_range(first, first)
    syscalls.close_range(first + 1, first + 3)
    assert [is_open(fd) for fd in fds] == [True, False, False, True]
    syscalls.close_range(first)
    assert not any(map(is_open, fds))
