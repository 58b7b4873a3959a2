"""``Node.exec`` in boxes: a child of the supervisor joins a running node's namespaces, and runs the program there."""

import os
from contextlib import suppress
from multiprocessing.connection import wait as wait_readable
from pathlib import Path

from msgspec.structs import replace

from harness.backends.exits import shell_code
from harness.backends.isolation import namespaces
from harness.backends.isolation.namespaces import Space
from harness.host.syscalls import pidfd_open
from harness.programs.boxes.messages import Setup, Start
from harness.programs.boxes.node import CANNOT_RUN, execute_program
from harness.programs.boxes.sync_calls import forward_syncs, kill_behind_filter
from harness.record import assertions
from harness.systems.node_exec import Channels
from harness.systems.root_files.accounts import find_account
from harness.systems.root_files.paths import resolve_in

NODE_SPACES = Space.MOUNTS | Space.HOST_NAME | Space.IPC | Space.PROCESSES | Space.NETWORK


def run_in_node(setup: Setup, start: Start, init: int, channels: Channels) -> int:
    """Serve one call. ``init`` is a pidfd of the node's init, and ``start`` the request that has started it.

    Only a child enters the pid namespace, hence the fork. This process stays outside, so it can write an exit code to
    ``channels.status`` even if the node dies.
    """
    try:
        namespaces.enter(init, NODE_SPACES)
        pid = os.fork()
    except OSError:  # the node has just died
        return 0
    if pid == 0:
        code = CANNOT_RUN
        try:
            code = _supervise(setup, start, channels)
        except (OSError, LookupError) as error:
            os.write(channels.stderr, f"{error}\n".encode(errors="replace"))
        finally:
            os._exit(code)
    with suppress(OSError):  # the caller has stopped waiting
        os.write(channels.status, bytes([_wait_for(pid)]))
    return 0


def _supervise(setup: Setup, start: Start, channels: Channels) -> int:
    """Run the program and return its exit code.

    This process is in the node's pid namespace, so it dies with the node.
    """
    request = channels.read_request()
    folder = setup.nodes[start.node].folder
    os.chdir(resolve_in(Path("/"), start.root.working_directory if start.root else folder))
    if setup.disks and setup.sync_calls:
        forward_syncs(Path(folder))
    if request.user is not None:
        account = find_account(Path("/"), request.user)
        start = replace(start, user=account.user, group=account.group)
    environment = start.environment | request.environment
    environment.pop(assertions.VARIABLE, None)
    program = replace(start.programs[0], command=request.command, environment=environment)
    pid = os.fork()
    if pid == 0:
        failure = execute_program(start, program, channels.streams)
        raise OSError(failure)  # ``run_in_node`` prints it, and ends this child
    readable = wait_readable([pidfd_open(pid), channels.status])
    if channels.status in readable:  # the caller has stopped waiting
        kill_behind_filter(pid)
        kill_behind_filter(-pid)  # its process group, if it has one yet
    return _wait_for(pid)


def _wait_for(pid: int) -> int:
    _, status = os.waitpid(pid, 0)
    return shell_code(os.waitstatus_to_exitcode(status))
