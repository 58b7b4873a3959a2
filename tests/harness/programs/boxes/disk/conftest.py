"""Disks for tests: each test runs in a process of its own, in a user and mount namespace, as a node's program does.

@inside
def test_something(tmp_path):
    disk = Disk(tmp_path)
    (disk.folder / "log").write_bytes(b"x")     # this process is the program
    disk.control.power_cut("lost", "seed")      # and the harness
"""

import functools
import os
import signal
import socket
import traceback
import warnings
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.backends.isolation.namespaces import Space, die_with_parent, enter_user_namespace, unshare
from harness.backends.probe.abilities import abilities
from harness.programs.boxes.disk import server
from harness.programs.boxes.disk.control import DiskControl, DiskEvent
from harness.programs.boxes.disk.mount import mount


def fork(work: Callable[[], None]) -> int:
    """A process that does the work and ends: 0, or 1 after an exception, which it prints."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # threads of pytest's plugins: the child does not need them
        pid = os.fork()
    if pid == 0:
        code = 1
        try:
            work()
            code = 0
        except BaseException:
            os.write(2, traceback.format_exc().encode())
        finally:
            os._exit(code)
    return pid


def inside(test: Callable[..., None]) -> Callable[..., None]:
    """Run a test in namespaces of its own."""

    @functools.wraps(test)
    def run(*args: object, **kwargs: object) -> None:
        if missing := abilities().boxes or abilities().disks:
            pytest.skip(f"no disks on this machine: {missing}")

        def work() -> None:
            enter_user_namespace()
            unshare(Space.MOUNTS)
            server.HOLD_S = 60.0  # so that a hold does not expire while the test waits for a processor
            test(*args, **kwargs)

        _, status = os.waitpid(fork(work), 0)
        assert status == 0, "see what the process wrote"

    return run


def names(folder: Path) -> list[str]:
    return sorted(path.name for path in folder.iterdir())


class Disk:
    def __init__(self, place: Path) -> None:
        self.folder, self.backing = place / "disk", place / "bytes"
        self.folder.mkdir(exist_ok=True)
        self.backing.mkdir(exist_ok=True)
        near, far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        fuse_fd = mount(self.folder)

        def serve() -> None:
            near.close()
            server.serve(fuse_fd, self.backing, far)

        self.server = fork(serve)
        os.close(fuse_fd)
        far.close()
        self.control = DiskControl(near)

    def program(self, work: Callable[[], None]) -> int:
        """Another process that uses the disk."""

        def run() -> None:
            die_with_parent()
            os.close(self.control.fileno())
            os.chdir(self.folder)
            work()

        return fork(run)

    def next_event(self, program: int | None = None) -> DiskEvent | None:
        """None: the program has ended."""
        while not (events := self.control.read_events()):
            if not self.control.wait(0.05) and program is not None and os.waitpid(program, os.WNOHANG)[0]:
                return None
        (event,) = events
        return event

    def cut_power(self, program: int, unsynced: str = "lost", seed: str = "") -> dict[str, object]:
        """In the order that ``control.py`` asks for."""
        os.kill(program, signal.SIGKILL)
        self.control.power_off()
        os.waitpid(program, 0)
        return self.control.power_cut(unsynced, seed)
