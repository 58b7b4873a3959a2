"""The supervisor: the parent of all processes of a run in boxes, in its own namespaces.

It consists of two processes, because only the children of the process that creates a pid namespace are inside it. The
outer process waits, and the inner one is process 1 of the run. When the harness dies, even by SIGKILL, the kernel kills
both, and with them every process in the namespace. Mounts and devices disappear with the last process.
``KILLS=100 pytest tests/harness/programs/boxes/test_cleanup.py`` checks this by killing the harness at random moments.

The children are a server for each disk, the *switch* that applies link faults, an *init* for each running node
(``node.py``), and *helpers*, which run the harness's code in the clients' box. ``messages.py`` defines the requests
from the harness and the notices to it.
"""

import fcntl
import gc
import os
import pickle
import select
import signal
import socket
import sys
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from multiprocessing.connection import wait as wait_readable
from pathlib import Path

import msgspec

from harness.backends.host_names import hosts_lines
from harness.backends.isolation import namespaces, network
from harness.backends.isolation.confinement import ClientFiles, confine
from harness.backends.isolation.namespaces import Mount, Space
from harness.backends.isolation.network import CLIENTS_ADDRESS
from harness.backends.isolation.private_files import mount_scratch
from harness.backends.isolation.subordinate_ids import reclaim
from harness.backends.keyboards import Keyboards
from harness.backends.launcher_protocol import LauncherHandle, receive_request, send_notice, send_request
from harness.backends.output import NodeOutput, open_streams
from harness.backends.output_limit import prints_too_much
from harness.backends.restoring_mounts import restore_files
from harness.errors import HarnessFault
from harness.host.children import Children, print_to
from harness.host.syscalls import pidfd_open
from harness.programs.boxes import messages
from harness.programs.boxes.assertion_files import AssertionFiles
from harness.programs.boxes.cables import Cables
from harness.programs.boxes.disk.mount import mount as mount_disk
from harness.programs.boxes.disk.server import serve
from harness.programs.boxes.localhost import SharedLocalhost, announce_box
from harness.programs.boxes.log_tap import LogTap
from harness.programs.boxes.messages import Notice, Program, Request, RestartProcess, Role, Setup, Start
from harness.programs.boxes.node import close_all_but, mount_processes, run_node
from harness.programs.boxes.node_exec import run_in_node
from harness.programs.boxes.socket_calls import redirect_to_relay
from harness.record import assertions
from harness.record.redaction.masking import Mask, secrets_of_program
from harness.record.redaction.secret_files import secrets_in_texts
from harness.record.unmasked_logs import private_directories
from harness.systems import node_exec
from nemesis.triggers.sites import SIGHTINGS_PER_MESSAGE, SiteWatcher
from paxos_impl.ipc.seq_queue import SeqQueue
lazy from harness.programs.boxes.switch import Switch

CLIENTS = "clients"
OUTPUT_BYTES = 1 << 20
"""How much a program can print before it blocks on the supervisor."""


class _Child(msgspec.Struct, frozen=True):
    role: Role
    number: int = 0
    """The number of the helper, or else of the node that this process belongs to."""
    incarnation: int = 1

    @property
    def name(self) -> str:
        if self.role == "switch":
            return "switch"
        prefix = CLIENTS if self.role == "helper" else self.role
        return f"{prefix}-{self.number + 1}"


class _Output(msgspec.Struct, frozen=True):
    node: int
    incarnation: int
    process: str
    log_file: NodeOutput
    held_open: list[int]
    """With ``log_files``: a stream that keeps the log open until the exit, even if the program closes its own."""


class _NodeInit(msgspec.Struct):
    """The connection to a node's init."""

    start: Start
    connection: socket.socket
    pidfd: int
    ready: bool = False
    """Whether the init has built its box, so that other processes can join it."""


def _is_readable(fd: int) -> bool:
    return bool(wait_readable([fd], 0))


class _Server:
    """The main loop of the inner process."""

    def __init__(self, control: socket.socket) -> None:
        self.control = control
        self._mask = Mask({})
        self._setup: Setup  # the first request sets these two
        self._client_files: ClientFiles
        self.children: Children[_Child] = Children()
        self.boxes: dict[str, int] = {}
        """Network namespaces by address."""
        self._new_boxes: socket.socket | None = None
        """The connection over which the switch learns of each box, if localhost is shared."""
        self._unix_arrivals: socket.socket | None = None
        """The one over which it learns of each node and helper, if Unix sockets are shared."""
        self.own_pid_namespace = os.open("/proc/self/ns/pid", os.O_RDONLY)
        self.outputs: dict[int, _Output] = {}
        """The nodes' output streams, by descriptor."""
        self.inits: dict[int, _NodeInit] = {}
        """By the descriptor of their connection."""
        self.assertion_files = AssertionFiles()
        self.poll = select.poll()
        self.plain_folders: list[Path] = []
        """The directories of the host that serve as disks, on a machine without FUSE."""
        self.sites = SiteWatcher()
        self.log_tap = LogTap()
        self._keyboards = Keyboards()
        self.exec_calls, self.exec_callers = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        """Helpers send their calls of ``Node.exec`` to the second socket, and they arrive at the first."""

    def run(self) -> None:
        self.poll.register(self.control, select.POLLIN)
        self.poll.register(self.children.wake, select.POLLIN)
        self.poll.register(self.exec_calls, select.POLLIN)
        self.poll.register(self.log_tap.receiver, select.POLLIN)
        while True:
            for fd, _ in self.poll.poll():
                if fd in self.outputs:
                    self._read_output(self.outputs[fd])
                elif fd == self.log_tap.receiver.fileno():
                    self._read_log_files()
                elif fd == self.children.wake:
                    self._reap()
                    self.assertion_files.serve()
                elif fd in self.inits:
                    self._read_init(fd)
                elif fd == self.exec_calls.fileno():
                    self._start_exec()
                elif fd == self.control.fileno():
                    data, fds = receive_request(self.control)
                    if not data:
                        for folder in self.plain_folders:
                            reclaim(folder)
                        return
                    self._handle(messages.decode_request(data), fds)

    def _handle(self, request: Request, fds: list[int]) -> None:
        try:
            if isinstance(request, Setup):
                self._set_up(request, fds)
                self._notify(messages.Ready())
            elif isinstance(request, Start):
                self._start(request)
            elif isinstance(request, RestartProcess):
                self._restart_process(request)
            elif isinstance(request, messages.ResetNetwork):
                self._close_box(self._setup.nodes[request.node].address)
            elif isinstance(request, messages.Watch):
                self.sites.watch(request.sites)
            elif isinstance(request, messages.ListSites):
                self._notify(messages.SitesListed(self.sites.sites_seen()[:SIGHTINGS_PER_MESSAGE]))
            elif isinstance(request, messages.ClockStarted):
                self._setup = msgspec.structs.replace(self._setup, started_ns=request.started_ns)
                for output in self.outputs.values():
                    output.log_file.started_ns = request.started_ns
            else:
                self._start_helper(request, fds[0])
        except OSError as error:
            self._notify(messages.Failed(f"the supervisor failed at {type(request).__name__}: {error}"))
        finally:
            for fd in fds:
                os.close(fd)

    def _notify(self, notice: Notice) -> None:
        send_notice(self.control, messages.encode(notice))

    # -- shared set-up -------------------------------------------------------------------------------------------------

    def _set_up(self, setup: Setup, fds: list[int]) -> None:
        """Mount the disks, build the network, and start the disk servers and the switch."""
        self._setup = setup
        sys.path[:] = setup.paths
        mount_processes()
        disks = [Path(path).parent for node in setup.nodes for path in (node.folder, node.backing)]
        writable = [Path(setup.directory), Path(setup.scratch), *disks, *private_directories(Path(setup.directory))]
        restore_files(setup.restoration, kept=[*writable, *map(Path, setup.shared)])
        self._write_hosts(setup)
        mount_scratch(Path(setup.scratch))
        devices = self._mount_disks(setup)
        detour = network.make_hub([peer.address for peer in setup.nodes]) if setup.network else None
        if setup.network and setup.shared_localhost:
            self._box_settings = network.prepare_shared_localhost(self._addresses())
        self._client_files = ClientFiles()
        confine(writable)
        switch_queue, *disk_controls = fds
        for number, device in enumerate(devices):
            self._start_disk(number, device, disk_controls[number])
        if detour is not None:
            self._start_switch(switch_queue, detour)
            os.close(detour)
        else:
            addresses = self._addresses()
            self.boxes = dict.fromkeys(addresses, network.make_shared_network(addresses))

    def _mount_disks(self, setup: Setup) -> list[int]:
        """Return each simulated disk's FUSE descriptor."""
        if setup.disks:
            return [mount_disk(Path(node.folder)) for node in setup.nodes]
        for node in setup.nodes:
            namespaces.mount(node.backing, Path(node.folder), flags=Mount.BIND)
            self.plain_folders.append(Path(node.backing))
        return []

    def _start_disk(self, number: int, device: int, control: int) -> None:
        node_setup = self._setup.nodes[number]
        patterns = self._setup.log_files
        on_write = partial(self.log_tap.send, patterns, number) if patterns else None

        def run() -> int:
            self._notify(messages.Started("disk", number, incarnation=1))
            self.control.close()
            serve(device, Path(node_setup.backing), socket.socket(fileno=os.dup(control)), on_write=on_write)
            return 0

        try:
            keep = {device, control, self.control.fileno(), self.log_tap.sender.fileno()}
            self._fork(_Child("disk", number), keep, run)
        finally:
            os.close(device)

    def _write_hosts(self, setup: Setup) -> None:
        ipv6_alias = "" if setup.shared_localhost else "localhost "  # only IPv4 is shared
        lines = ["127.0.0.1 localhost", f"::1 {ipv6_alias}ip6-localhost ip6-loopback"]
        nodes = [(node.address, node.name, node.hostnames) for node in setup.nodes]
        lines += hosts_lines([(CLIENTS_ADDRESS, CLIENTS, ()), *nodes])
        path = Path(setup.directory) / "hosts"
        path.write_text("\n".join(lines) + "\n")
        if Path("/etc/hosts").exists():
            namespaces.mount(str(path), Path("/etc/hosts"), flags=Mount.BIND)

    def _addresses(self) -> list[str]:
        return [CLIENTS_ADDRESS, *(node.address for node in self._setup.nodes)]

    def _start_switch(self, queue: int, detour: int) -> None:
        cables = announcements = arrivals = None
        with suppress(OSError):  # without packet sockets, the verdict says what was not carried
            cables = Cables(self._addresses())
        if cables is not None and self._setup.shared_localhost:
            self._new_boxes, announcements = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
        if self._setup.shared_unix_sockets:
            self._unix_arrivals, arrivals = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
        sockets = [one for one in (cables, announcements, arrivals) if one is not None]
        keep = {queue, detour, *(one.fileno() for one in sockets)}
        self._fork(_Child("switch"), keep, partial(self._run_switch, queue, detour, cables, announcements, arrivals))
        for one in sockets:
            one.close()

    def _run_switch(
        self,
        queue: int,
        detour: int,
        cables: Cables | None,
        announcements: socket.socket | None,
        arrivals: socket.socket | None,
    ) -> int:
        addresses = {node_setup.address: number for number, node_setup in enumerate(self._setup.nodes)}
        control = SeqQueue.from_fd(os.dup(queue))
        localhost = SharedLocalhost(announcements) if announcements else None
        Switch(
            control,
            detour,
            self._setup.seed,
            addresses,
            network.take_detour,
            network.cut_cable,
            cables,
            localhost,
            arrivals,
        ).run()
        return 0

    # -- boxes --------------------------------------------------------------------------------------------------------

    def _box(self, address: str) -> int:
        """Return the network namespace for this address, and create it if necessary."""
        if address not in self.boxes:
            self.boxes[address] = network.make_box(address, [peer.address for peer in self._setup.nodes])
            if self._new_boxes is not None:
                with network.inside(self.boxes[address]):
                    network.share_localhost(address, self._addresses(), self._box_settings)
                    announce_box(self._new_boxes, address)
        return self.boxes[address]

    def _close_box(self, address: str) -> None:
        if self._setup.network and address in self.boxes:
            network.remove_cable(address)
            os.close(self.boxes.pop(address))

    # -- processes ----------------------------------------------------------------------------------------------------

    def _start(self, request: Start) -> None:
        """Fork a node's init, which starts its programs."""
        box = self._box(self._setup.nodes[request.node].address)
        streams = [fd for program in request.programs for fd in self._open_streams(request, program)]
        near, far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        near.setblocking(False)
        namespaces.unshare(Space.PROCESSES)  # the next child becomes process 1 of a new pid namespace
        try:
            keep = {box, *streams, far.fileno(), self.control.fileno(), *self._relay_fds()}
            run = partial(run_node, self._setup, request, box, streams, self._notify, far, self._unix_arrivals)
            pid = self._fork(_Child("node", request.node, request.incarnation), keep, run)
            self.inits[near.fileno()] = _NodeInit(request, near, pidfd_open(pid))
            self.poll.register(near, select.POLLIN)
        finally:
            namespaces.enter(self.own_pid_namespace, Space.PROCESSES)
            far.close()
            for fd in streams:
                os.close(fd)

    def _relay_fds(self) -> list[int]:
        return [self._unix_arrivals.fileno()] if self._unix_arrivals else []

    def _restart_process(self, request: RestartProcess) -> None:
        """Restart a named program. If the node has died, its exit notice serves as the answer."""
        for init in self.inits.values():
            if (init.start.node, init.start.incarnation) == (request.node, request.incarnation):
                streams = self._open_streams(request, request.program)
                with suppress(BrokenPipeError, ConnectionResetError):
                    send_request(init.connection, messages.encode(request), streams)
                for fd in streams:
                    os.close(fd)

    def _read_init(self, fd: int) -> None:
        """Forward a named program's exit notice, after its last output has been logged."""
        init = self.inits[fd]
        try:
            data, _ = receive_request(init.connection)
        except BlockingIOError:
            return
        if not data:
            self.poll.unregister(fd)
            self.inits.pop(fd).connection.close()
            os.close(init.pidfd)
            return
        notice = messages.decode_notice(data)
        if isinstance(notice, messages.Exited):
            self._drain_output(init.start.node, notice.process)
            self._notify(notice)
        else:
            init.ready = True

    def _start_exec(self) -> None:
        """Serve a call of ``Node.exec``. If the node is down, closing the descriptors is the answer."""
        _, fds = receive_request(self.exec_calls)
        call = node_exec.Channels(*fds)
        request = call.read_request()
        if request.typed:
            self._keyboards.type(request, call.status)
        else:
            self._fork_exec(request.node, call)
        for fd in fds:
            os.close(fd)

    def _fork_exec(self, node: int, call: node_exec.Channels) -> None:
        for fd in list(self.inits):  # the caller may have heard of a start before this process has
            self._read_init(fd)
        for init in self.inits.values():
            if init.ready and init.start.node == node:
                run = partial(run_in_node, self._setup, init.start, init.pidfd, call)
                self._fork(_Child("exec", node, init.start.incarnation), {init.pidfd, *call}, run)

    def _open_streams(self, request: Start | RestartProcess, program: Program) -> list[int]:
        """Start a program's log, and return its standard input, output and error."""
        setup = self._setup
        file = program.environment.get(assertions.VARIABLE)
        if file:
            self.assertion_files.guard(Path(setup.directory, assertions.FOLDER, Path(file).name))
        near, far = open_streams(program.terminal)
        self._keyboards.attach(request.node, program.name, stdin=far[0])
        error_pipe = near[-1]
        with suppress(PermissionError):  # over the user's limit for large pipes; a small pipe is only slower
            fcntl.fcntl(error_pipe, fcntl.F_SETPIPE_SZ, OUTPUT_BYTES)
        path = Path(setup.directory) / "logs" / program.log
        log_file = NodeOutput(near, path, setup.log_events, setup.started_ns, setup.stamp_decimals, setup.line_patterns)
        self._mask.add(setup.secrets)
        self._mask.add(secrets_of_program(program.command, program.environment))
        if isinstance(request, Start):
            self._mask.add(secrets_in_texts(request.files))
        log_file.mask = self._mask
        log_file.on_lines = lambda lines: self._report_sites(request.node, lines)
        if setup.limits_output:
            excess = messages.Failed(prints_too_much(setup.nodes[request.node].name, program.log), is_limit=True)
            log_file.on_excess = partial(self._notify, excess)
        held_open = [os.dup(far[-1])] if setup.log_files else []
        self.outputs[log_file.fileno()] = _Output(request.node, request.incarnation, program.name, log_file, held_open)
        self.poll.register(log_file, select.POLLIN)
        return far

    def _report_sites(self, node: int, lines: bytes) -> None:
        for site in self.sites.log_lines(node, lines):
            self._notify(messages.SiteReached(node, site))

    def _report_events(self, output: _Output, events: Sequence[str]) -> None:
        for event in events:
            self.sites.count(output.node, f"said:{event}")
            self._notify(messages.LogEvent(output.node, output.incarnation, event))

    def _read_log_files(self) -> None:
        """A disk does not know which of a node's programs has written, so the oldest gets the lines."""
        for write in self.log_tap.receive():
            running = (output for output in self.outputs.values() if output.node == write.node and output.held_open)
            if output := next(running, None):
                self._report_events(output, output.log_file.take(write.data, stream=("file", write.file)))

    def _read_output(self, output: _Output) -> bool:
        """Log the available output. Returns whether more may follow."""
        events = output.log_file.read()
        self._report_events(output, events or ())
        if events is None:
            self.poll.unregister(output.log_file)
            del self.outputs[output.log_file.fileno()]
            output.log_file.close()
        return events is not None

    def _drain_output(self, node: int, process: str | None = None) -> None:
        """Log the remaining output of a program that has exited, before its exit is reported."""
        self._read_log_files()
        for output in list(self.outputs.values()):
            if output.node != node or process not in (None, output.process):
                continue
            while output.held_open:
                os.close(output.held_open.pop())
            while _is_readable(output.log_file.fileno()) and self._read_output(output):
                pass

    def _start_helper(self, request: messages.StartHelper, queue: int) -> None:
        box = self._box(CLIENTS_ADDRESS)
        child = _Child("helper", request.number)
        environment = assertions.environment(Path(self._setup.directory), child.name, child.incarnation)
        self.assertion_files.guard(Path(environment[assertions.VARIABLE]))

        def run() -> int:
            self._client_files.enter()
            os.environ.update(environment)
            sys.stdout = os.fdopen(1, "w", buffering=1, closefd=False)
            namespaces.enter(box, Space.NETWORK)
            socket.sethostname(CLIENTS)
            if self._unix_arrivals is not None:
                redirect_to_relay(self._unix_arrivals)
            self._notify(messages.Started("helper", request.number, incarnation=1))
            self.control.close()
            node_exec.connect(partial(send_request, self.exec_callers, b"exec"))
            function, arguments = pickle.loads(request.function)
            function(SeqQueue.from_fd(os.dup(queue)), *arguments)
            return 0

        keep = {
            box,
            queue,
            self.control.fileno(),
            self.exec_callers.fileno(),
            *self._client_files.fds,
            *self._relay_fds(),
        }
        self._fork(child, keep, run)

    def _fork(self, child: _Child, keep: set[int], run: Callable[[], int]) -> int:
        """Call ``run`` in a new process that has only the descriptors in ``keep``. Returns its pid."""
        log = "supervisor" if child.role in ("node", "exec") else child.name

        def run_child() -> int:
            close_all_but(keep)
            namespaces.set_process_name(child.name)
            print_to(Path(self._setup.directory) / "logs" / f"{log}.log")
            return run()

        return self.children.fork(child, run_child)

    def _reap(self) -> None:
        for _, child, code in self.children.reap():
            if child.role == "node":
                self._drain_output(child.number)
            if child.role != "exec":
                self._notify(messages.Exited(child.role, child.number, child.incarnation, code))


class SupervisorError(HarnessFault):
    """The supervisor has exited, so the run cannot continue."""


class Supervisor(LauncherHandle):
    """The harness's handle on the supervisor process.

    Its methods raise SupervisorError if the supervisor has exited.
    """

    exit_s = 1.0

    def __init__(self, log: Path) -> None:
        self.pending: deque[tuple[int, Notice]] = deque()
        """The notices that have not been handled, each with the pid of its sender."""
        self.log = log
        with log.open("ab") as output:
            super().__init__(__spec__.name, output=output)

    def tell(self, order: Request, fds: tuple[int, ...] = ()) -> None:
        self._send(messages.encode(order), fds)

    def _on_notice(self, data: bytes, pid: int, fds: Sequence[int]) -> None:
        self.pending.append((pid, messages.decode_notice(data)))

    def _error(self, how_it_ended: str) -> Exception:
        lines = self.log.read_text("utf-8", "replace").strip().splitlines()
        output = f": {lines[-1]}" if lines else ""
        return SupervisorError(f"the supervisor of the boxes has exited ({how_it_ended}){output}; see {self.log}")


def main() -> None:
    control_fd, parent = (int(word) for word in sys.argv[1:3])
    os.set_inheritable(control_fd, False)
    namespaces.set_process_name("supervisor")
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    namespaces.unshare_all(subordinate_ids=True)
    namespaces.die_with_parent()
    if os.getppid() != parent:
        return
    # The inner process cannot see its parent's pid. This pipe reaches end of file instead, when the parent exits.
    alive, outer_end = os.pipe()
    inner = os.fork()
    if inner:
        os.close(control_fd)
        os.close(alive)
        _, status = os.waitpid(inner, 0)
        code = os.waitstatus_to_exitcode(status)
        if code == -signal.SIGKILL:  # the harness sees only this process's end
            signal.raise_signal(signal.SIGKILL)
        os._exit(abs(code))
    namespaces.die_with_parent()
    os.close(outer_end)
    if _is_readable(alive):
        return  # the outer process has already exited
    gc.collect()
    gc.freeze()
    _Server(socket.socket(fileno=control_fd)).run()


if __name__ == "__main__":
    main()
