"""A node's init: process 1 of its process namespace, and the parent of its program.

The init ensures that a program and all its descendants die together, and that orphans are reaped. The program is not
process 1 itself, because process 1 ignores signals. If a node runs several named programs, each gets an intermediate
parent with the same duties, so that it can be killed and restarted separately.

Nothing here may access another node's disk: the fault scheduler may have blocked that disk while it waits for this
node.
"""

import errno
import os
import resource
import signal
import socket
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from multiprocessing.connection import wait as wait_readable
from pathlib import Path

from harness.backends.exits import CRASHES, shell_code
from harness.backends.isolation import namespaces
from harness.backends.isolation.image_root import ASSERTIONS, UnusablePath, enter_image, mount_volumes
from harness.backends.isolation.namespaces import Mount, Space
from harness.backends.isolation.private_files import make_private
from harness.backends.launcher_protocol import receive_request
from harness.host import procfs
from harness.host.children import Children
from harness.programs.boxes import messages
from harness.programs.boxes.messages import Notice, Program, Setup, Start
from harness.programs.boxes.socket_calls import MULTICAST_TTL, RelayConnection
from harness.programs.boxes.sync_calls import forward_syncs, handle_in_thread, sync_disk
from harness.record import assertions
from harness.systems.root_files.paths import resolve_in

CANNOT_RUN = 127
"""The exit code of a program that could not be run, as in a shell."""

Notify = Callable[[Notice], None]


def run_node(
    setup: Setup,
    order: Start,
    network: int,
    output: int | Sequence[int],
    tell: Notify,
    channel: socket.socket | None = None,
    unix_arrivals: socket.socket | None = None,
) -> int:
    """Run a node until all its processes have exited. This is called in process 1 of a new pid namespace.

    ``output`` holds the standard input, output and error of each program. ``tell`` sends a notice to the harness.
    ``channel`` exchanges messages about named programs with the supervisor. ``unix_arrivals`` leads to the relay of
    Unix sockets.
    """
    all_streams = _streams_by_program(output)
    try:
        _enter_box(setup, order, network)
        if setup.sync_calls:
            _intercept_calls(setup, order.node, tell, unix_arrivals)
    except UnusablePath as error:
        tell(messages.Failed(f"{setup.nodes[order.node].name} cannot start: {error}", is_limit=True))
        return CANNOT_RUN
    except OSError as error:
        tell(messages.Failed(f"cannot create the box of {setup.nodes[order.node].name}: {error}"))
        return CANNOT_RUN
    if channel is not None:
        channel.send(messages.encode(messages.Ready()))
    has_named_programs = bool(order.programs[0].name)
    if has_named_programs and channel is not None:
        return _NamedPrograms(order, channel, tell).run(all_streams)
    return _supervise(order, order.programs[0], all_streams[0], tell)


def _streams_by_program(fds: int | Sequence[int]) -> list[Sequence[int]]:
    """Group the descriptors as (stdin, stdout, stderr). A single one is all the output of a single program."""
    if isinstance(fds, int):
        return [(os.open(os.devnull, os.O_RDONLY), os.dup(fds), fds)]
    return [fds[first : first + 3] for first in range(0, len(fds), 3)]


def _enter_box(setup: Setup, request: Start, network: int) -> None:
    """Give this process the node's network, host name and file system. Raises OSError."""
    own = setup.nodes[request.node]
    folder = Path(own.folder)
    namespaces.unshare(Space.MOUNTS | Space.HOST_NAME | Space.IPC)
    namespaces.enter(network, Space.NETWORK)
    socket.sethostname(request.root.hostname if request.root else own.name)
    mount_processes()
    shared = [folder, *map(Path, setup.shared)]
    for other in (Path(peer.folder) for peer in setup.nodes if peer is not own):
        if not request.isolated:
            shared.append(other)
        elif setup.disks:
            namespaces.unmount(other)
    if request.root is None:
        make_private(Path(own.scratch), shared, request.boot_id, isolated=True)
        os.chdir(folder)
    else:
        if request.wiped:
            request.root.fill(folder)
            disk = os.open(folder, os.O_RDONLY)
            sync_disk(disk)
            os.close(disk)
        directory = Path(setup.directory)
        inside = {folder: folder, ASSERTIONS: directory / assertions.FOLDER}
        enter_image(request.root, Path(own.scratch), inside, request.boot_id, (directory / "hosts").read_text())
        mount_volumes(request.root, folder)
    write_files(folder, request.files)


def _intercept_calls(setup: Setup, node: int, notify: Notify, unix_arrivals: socket.socket | None) -> None:
    """Raises OSError."""
    folder = Path(setup.nodes[node].folder)
    rules = [MULTICAST_TTL] if setup.shared_localhost else []
    if unix_arrivals is not None:
        rules.append(RelayConnection(unix_arrivals, node, folder).rule)
    if setup.disks:
        forward_syncs(folder, on_first_kill=lambda: notify(messages.SentKill(node)), others=rules)
    elif rules:
        handle_in_thread(rules)


class _NamedPrograms:
    """The init of a node with named programs.

    It lives until it is killed, because the harness may start any of them again.
    """

    def __init__(self, request: Start, channel: socket.socket, notify: Notify) -> None:
        self._request = request
        self._channel = channel
        self._notify = notify
        self._parents: Children[str] = Children()

    def run(self, all_streams: Sequence[Sequence[int]]) -> int:
        for program, streams in zip(self._request.programs, all_streams, strict=True):
            self._start(program, streams)
        self._notify(messages.Started("node", self._request.node, self._request.incarnation))
        while True:
            readable = wait_readable([self._parents.wake, self._channel.fileno()])
            if self._parents.wake in readable:
                for _, name, code in self._parents.reap():
                    exited = messages.Exited("process", self._request.node, self._request.incarnation, code, name)
                    self._channel.send(messages.encode(exited))
                continue
            data, fds = receive_request(self._channel)
            request = messages.decode_request(data) if data else None
            if not isinstance(request, messages.RestartProcess):
                return 0
            self._start(request.program, fds)

    def _start(self, program: Program, streams: Sequence[int]) -> None:
        def supervise() -> int:
            namespaces.adopt_orphans()
            return _supervise(self._request, program, streams, self._notify)

        self._parents.fork(program.name, supervise)
        for fd in streams:
            os.close(fd)


def mount_processes() -> None:
    """Mount a /proc for this pid namespace. If that is forbidden, the old one stays and shows the host's pids."""
    try:
        namespaces.mount("proc", Path("/proc"), "proc", Mount.NO_SUID | Mount.NO_DEVICES | Mount.NO_EXEC)
    except OSError as error:
        if error.errno not in (errno.EPERM, errno.EACCES):
            raise


def close_all_but(keep: Collection[int]) -> None:
    """Close all inherited descriptors except ``keep``. Otherwise their peers would never see end of file."""
    for fd in map(int, os.listdir("/proc/self/fd")):  # noqa: PTH208 (names, not paths)
        if fd > 2 and fd not in keep:
            with suppress(OSError):  # the descriptor of the directory listing is already closed
                os.close(fd)


def write_files(folder: Path, files: dict[str, str]) -> None:
    """Write a system's files (name -> text), and sync them so that a power cut cannot lose them."""
    for name, text in files.items():
        path = resolve_in(folder, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
        for changed in (path, *path.parents):
            fd = os.open(changed, os.O_RDONLY)
            os.fsync(fd)
            os.close(fd)
            if changed == folder:
                break


def _supervise(request: Start, program: Program, streams: Sequence[int], notify: Notify) -> int:
    """Run the program until it and all its descendants have exited, and return its exit code."""
    read_end, write_end = os.pipe()  # carries an error message; a successful exec just closes it
    pid = os.fork()
    if pid == 0:
        try:
            os.write(write_end, execute_program(request, program, streams).encode(errors="replace"))
        finally:
            os._exit(CANNOT_RUN)
    for fd in (write_end, *streams):
        os.close(fd)
    with os.fdopen(read_end, "rb") as pipe:
        failure = pipe.read().decode()
    if failure:
        notify(messages.Failed(failure, request.node, request.incarnation))
        return CANNOT_RUN
    notify(messages.Started("process" if program.name else "node", request.node, request.incarnation, program.name))
    return _wait_for_all(request, program.name, pid, notify)


def execute_program(request: Start, program: Program, streams: Sequence[int]) -> str:
    """Execute the program in this process. Returns only on failure, with an error message."""
    try:
        os.setsid()
        for fd, source in enumerate(streams):
            os.dup2(source, fd)
        for number in (signal.SIGINT, signal.SIGQUIT, signal.SIGHUP, signal.SIGPIPE, signal.SIGCHLD):
            signal.signal(number, signal.SIG_DFL)
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        namespaces.drop_host_capabilities()
        if request.root is not None:
            namespaces.adopt_orphans()  # as process 1 of a container does
            namespaces.keep_file_access()
        if request.user:
            namespaces.become_user(request.user, request.group)
    except OSError as error:
        return f"cannot run its process as user {request.user}: {error}"
    name = program.command[0]
    try:
        os.execvpe(name, program.command, program.environment)
    except FileNotFoundError:
        loader = ", or the image lacks its interpreter or dynamic loader" if request.root else ""
        return f"the program {name!r} was not found{loader}"
    except (OSError, ValueError) as error:
        return f"the program {name!r} cannot be run: {getattr(error, 'strerror', error)}"


def _wait_for_all(request: Start, name: str, first_pid: int, notify: Notify) -> int:
    """Reap until no descendant is left; returns the program's exit code, as a shell would.

    Once the program is in the background (see ``exits.py``), its code is that of a crash or of its last process.
    """
    code = 0
    in_background = False
    while True:
        try:
            pid, status = os.wait()
        except ChildProcessError:
            return shell_code(code)
        child_code = os.waitstatus_to_exitcode(status)
        if pid == first_pid or (in_background and (child_code in CRASHES or not _count_children())):
            code = child_code
            in_background = code == 0
            notify(messages.Ended(request.node, request.incarnation, code, _count_children(), name))


def _count_children() -> int:
    """Return the number of children; 1 if there are some but /proc does not list them."""
    try:
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return 0
    with suppress(FileNotFoundError):
        return max(1, len(procfs.read("thread-self", "children").split()))
    return 1
