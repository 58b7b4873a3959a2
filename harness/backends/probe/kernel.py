"""Try each feature of Linux that the backends use, and print the ``Abilities`` as JSON.

This runs in a process of its own, because a process cannot leave a user namespace. Each ``_try_…`` function returns
the problem with its feature, or "".
"""

import ctypes
import os
import signal
from collections.abc import Callable
from pathlib import Path

import msgspec

from harness.backends.isolation.namespaces import Mount, Space, mount, unmount, unshare, unshare_all
from harness.backends.isolation.network import make_box, make_hub, node_address
from harness.backends.isolation.private_files import boot_id, make_private, mount_scratch
from harness.backends.probe import advice
from harness.backends.probe.abilities import Abilities, platform_limit
from harness.backends.probe.advice import FUSE, TUN, problem
from harness.host.temporary import TemporaryDirectory
from harness.programs.boxes.disk.mount import mount as mount_disk
from harness.programs.boxes.sync_calls import intercept_syncs
from harness.programs.virtual.kernel import x86_64
from paxos_impl.ipc.forking import forking

_libc = ctypes.CDLL(None, use_errno=True)
_PTRACE_SEIZE = 0x4206


def _probe() -> str:
    try:
        unshare_all()
    except OSError as error:
        return _as_json(Abilities(boxes=problem(_cause(error), advice.for_namespaces(error))))
    return _in_child(_probe_in_namespaces)  # only a child enters the new pid namespace


def _probe_in_namespaces() -> str:
    no_own_proc = _try_proc()  # boxes can do without
    found = Abilities(
        network=_in_child(_try_network),
        disks=_try_disks(),
        private=_try_files(isolated=False),
        isolation=_try_files(isolated=True),
        sync_calls=_in_child(_try_sync_calls),
        tracing=platform_limit() or no_own_proc or _try_links() or _try_fixed_addresses() or _try_ptrace(),
    )
    return _as_json(found)


def _try_proc() -> str:
    try:
        mount("proc", Path("/proc"), "proc", Mount.NO_SUID | Mount.NO_DEVICES | Mount.NO_EXEC)
    except OSError as error:
        return problem(_cause(error), advice.for_forbidden_call())
    return ""


def _try_network() -> str:
    try:
        os.close(os.open(TUN, os.O_RDWR))
        unshare(Space.NETWORK)
        os.close(make_hub())
    except OSError as error:
        is_setting = str(error.filename).startswith("/proc/sys")
        remedy = advice.for_forbidden_call() if is_setting else advice.for_device(TUN, "tun")
        return problem(f"TUN: {_cause(error)}", remedy)
    return _try_links()


def _try_links() -> str:
    try:
        os.close(make_box(node_address(0)))
    except PermissionError as error:
        return problem(f"veth: {_cause(error)}", advice.for_forbidden_call())
    except OSError as error:
        return problem(f"veth: {_cause(error)}", advice.for_module("veth"))
    return ""


def _try_disks() -> str:
    try:
        with TemporaryDirectory() as folder:
            device = mount_disk(folder)
            unmount(folder)
            os.close(device)
    except OSError as error:
        return problem(f"FUSE: {_cause(error)}", advice.for_device(FUSE, "fuse"))
    return ""


def _try_files(isolated: bool) -> str:
    """Build a node's file system as a run does."""

    def build(scratch: Path) -> str:
        try:
            unshare(Space.MOUNTS)
            mount_scratch(scratch)
            make_private(scratch / "probe", [], boot_id(0, "probe", 0), isolated)
        except Exception as error:
            return problem(f"nodes could overwrite this machine's files ({_cause(error)})", advice.for_mounts(error))
        return ""

    with TemporaryDirectory() as folder:
        return _in_child(lambda: build(folder.resolve()))


def _try_sync_calls() -> str:
    try:
        intercept_syncs()
    except OSError as error:
        return problem(_cause(error), advice.for_forbidden_call())
    return ""


def _try_fixed_addresses() -> str:
    try:
        _check(_libc.personality(x86_64.NO_ADDRESS_RANDOMIZATION), "personality")
    except OSError as error:
        return problem(f"address randomization cannot be turned off ({_cause(error)})", advice.for_forbidden_call())
    return ""


def _try_ptrace() -> str:
    """Trace a child and borrow one of its descriptors. The child ends with the pid namespace."""
    child = os.fork()
    while child == 0:
        signal.pause()
    try:
        _check(_libc.ptrace(_PTRACE_SEIZE, child, None, None), "ptrace")
        handle = _check(_libc.syscall(x86_64.NUMBERS["pidfd_open"], child, 0), "pidfd_open")
        _check(_libc.syscall(x86_64.NUMBERS["pidfd_getfd"], handle, 1, 0), "pidfd_getfd")
    except OSError as error:
        return problem(_cause(error), advice.for_ptrace(error))
    return ""


def _in_child(function: Callable[[], str]) -> str:
    """Call a function that changes its process for good. Raises ChildProcessError if it does not return."""
    answer, far_end = os.pipe()
    with forking():
        child = os.fork()
    if child == 0:
        code = 1
        try:
            os.write(far_end, function().encode(errors="replace"))
            code = 0
        except Exception as error:
            os.write(far_end, _cause(error).encode(errors="replace"))
        finally:
            os._exit(code)
    os.close(far_end)
    with os.fdopen(answer, "rb") as file:
        text = file.read().decode()
    _, status = os.waitpid(child, 0)
    if status:
        raise ChildProcessError(text or f"exit code {os.waitstatus_to_exitcode(status)}")
    return text


def _check(result: int, call: str) -> int:
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{call}: {os.strerror(number)}")
    return result


def _cause(error: Exception) -> str:
    if not isinstance(error, OSError) or not error.strerror:
        return str(error)
    return f"{error.filename}: {error.strerror}" if error.filename else error.strerror


def _as_json(found: Abilities) -> str:
    return msgspec.json.encode(found).decode()


if __name__ == "__main__":
    print(_probe())
