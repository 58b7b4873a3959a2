"""The supervisor: the parent of all processes of a run in boxes, in its own namespaces.

It consists of two processes, because only the children of the process that creates a pid namespace are inside it. The outer
process waits, and the inner one is process 1 of the run. When the harness dies, even by SIGKILL, the kernel kills both, and
with them every process in the namespace. Mounts and devices disappear with the last process. ``KILLS=100 pytest
tests/harness/backends/boxes/test_nothing_left.py`` checks this by killing the harness at random moments.
"""

from __future__ import annotations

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
from pathlib import Path

import msgspec

from harness.backends.boxes import orders
from harness.backends.boxes.assertion_files import AssertionFiles
from harness.backends.boxes.disk.mount import mount as mount_disk
from harness.backends.boxes.disk.server import serve
from harness.backends.boxes.namespaces import (
    Mount,
    Space,
    die_with_parent,
    enter,
    leave_the_machine,
    mount,
    name_this_process,
    unshare,
)
from harness.backends.boxes.network import (
    CLIENTS_ADDRESS,
    cut_cable,
    make_box,
    make_hub,
    make_shared_network,
    remove_cable,
    take_detour,
)
from harness.backends.boxes.node import close_all_but, mount_processes, run_node
from harness.backends.boxes.orders import (
    Began,
    Exited,
    Failed,
    Help,
    Notice,
    Order,
    Program,
    Ready,
    Renew,
    Revive,
    Role,
    Said,
    Setup,
    Start,
    Started,
)
from harness.backends.boxes.private_files import mount_scratch
from harness.backends.launcher import LauncherHandle, receive_request, send_notice, send_request
from harness.backends.output import NodeOutput, open_streams
from harness.errors import HarnessFault
from harness.ipc.children import Children, print_to
from harness.ipc.seq_queue import SeqQueue
from harness.record import assertions
from nemesis.sites import SIGHTINGS_PER_MESSAGE, SiteWatcher

CLIENTS = "clients"
OUTPUT_BYTES = 1 << 20
"""So much may a program print before it waits for us."""


class _Child(msgspec.Struct, frozen=True):
    role: Role
    number: int
    incarnation: int


class _Output(msgspec.Struct, frozen=True):
    node: int
    incarnation: int
    process: str
    kept: NodeOutput


class _Channel(msgspec.Struct, frozen=True):
    node: int
    incarnation: int
    end: socket.socket


class _Server:
    """The inner process."""

    def __init__(self, control: socket.socket) -> None:
        self.control = control
        self.setup: Setup | None = None
        self.children: Children[_Child] = Children()
        self.boxes: dict[str, int] = {}
        """Network namespaces by address."""
        self.processes = os.open("/proc/self/ns/pid", os.O_RDONLY)
        self.outputs: dict[int, _Output] = {}
        """What nodes print, by descriptor."""
        self.channels: dict[int, _Channel] = {}
        self.assertion_files = AssertionFiles()
        self.poll = select.poll()
        self.sites = SiteWatcher()

    def run(self) -> None:
        self.poll.register(self.control, select.POLLIN)
        self.poll.register(self.children.wake, select.POLLIN)
        while True:
            for fd, _ in self.poll.poll():
                if fd in self.outputs:
                    self._listen_to(self.outputs[fd])
                elif fd == self.children.wake:
                    self._reap()
                    self.assertion_files.serve()
                elif fd in self.channels:
                    self._listen_to_init(fd)
                elif fd == self.control.fileno():
                    data, fds = receive_request(self.control)
                    if not data:
                        return
                    self._obey(orders.decode_order(data), fds)

    def _obey(self, order: Order, fds: list[int]) -> None:
        try:
            if isinstance(order, Setup):
                self._set_up(order, fds)
                self._tell(Ready())
            elif isinstance(order, Start):
                self._start(order)
            elif isinstance(order, Revive):
                self._revive(order)
            elif isinstance(order, Renew):
                self._close_box(self._setup.nodes[order.node].address)
            elif isinstance(order, orders.Watch):
                self.sites.watch(order.sites)
            elif isinstance(order, orders.Survey):
                self._tell(orders.Surveyed(self.sites.sites_seen()[:SIGHTINGS_PER_MESSAGE]))
            elif isinstance(order, Began):
                self.setup = msgspec.structs.replace(self._setup, started_ns=order.started_ns)
                for output in self.outputs.values():
                    output.kept.started_ns = order.started_ns
            else:
                self._help(order, fds[0])
        except OSError as error:
            self._tell(Failed(f"the supervisor failed at {type(order).__name__}: {error}"))
        finally:
            for fd in fds:
                os.close(fd)

    @property
    def _setup(self) -> Setup:
        assert self.setup is not None, "Setup comes first"
        return self.setup

    def _tell(self, notice: Notice) -> None:
        send_notice(self.control, orders.encode(notice))

    # -- what all have in common --------------------------------------------------------------------------------------

    def _set_up(self, setup: Setup, fds: list[int]) -> None:
        self.setup = setup
        sys.path[:] = setup.paths
        mount_processes()
        self._write_hosts(setup)
        mount_scratch(Path(setup.scratch))
        if setup.disks:
            for number, control in enumerate(fds[1:]):
                self._start_disk(number, control)
        else:
            for place in setup.nodes:
                mount(place.backing, Path(place.folder), flags=Mount.BIND)
        if setup.network:
            detour = make_hub()
            self._fork("switch", 0, 1, {fds[0], detour}, lambda: self._be_switch(fds[0], detour))
            os.close(detour)
        else:
            shared = make_shared_network([CLIENTS_ADDRESS, *(place.address for place in setup.nodes)])
            self.boxes = dict.fromkeys([CLIENTS_ADDRESS, *(place.address for place in setup.nodes)], shared)

    def _start_disk(self, number: int, control: int) -> None:
        place = self._setup.nodes[number]
        device = mount_disk(Path(place.folder))

        def run() -> int:
            serve(device, Path(place.backing), socket.socket(fileno=os.dup(control)))
            return 0

        try:
            self._fork("disk", number, 1, {device, control}, run)
        finally:
            os.close(device)

    def _write_hosts(self, setup: Setup) -> None:
        lines = ["127.0.0.1 localhost", "::1 localhost ip6-localhost ip6-loopback", f"{CLIENTS_ADDRESS} {CLIENTS}"]
        lines += [" ".join((place.address, place.name, *place.hostnames)) for place in setup.nodes]
        path = Path(setup.directory) / "hosts"
        path.write_text("\n".join(lines) + "\n")
        if Path("/etc/hosts").exists():
            mount(str(path), Path("/etc/hosts"), flags=Mount.BIND)

    def _be_switch(self, queue: int, detour: int) -> int:
        from harness.backends.boxes.switch import Switch

        addresses = {place.address: number for number, place in enumerate(self._setup.nodes)}
        Switch(SeqQueue.from_fd(os.dup(queue)), detour, self._setup.seed, addresses, take_detour, cut_cable).run()
        return 0

    # -- boxes --------------------------------------------------------------------------------------------------------

    def _box(self, address: str) -> int:
        """The box with that address; a new one if there is none."""
        if address not in self.boxes:
            self.boxes[address] = make_box(address)
        return self.boxes[address]

    def _close_box(self, address: str) -> None:
        if self._setup.network and address in self.boxes:
            remove_cable(address)
            os.close(self.boxes.pop(address))

    # -- processes ----------------------------------------------------------------------------------------------------

    def _start(self, order: Start) -> None:
        setup = self._setup
        place = setup.nodes[order.node]
        network = self._box(place.address)
        streams = [fd for program in order.programs for fd in self._open_streams(order, program)]
        near, far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        near.setblocking(False)
        self.channels[near.fileno()] = _Channel(order.node, order.incarnation, near)
        self.poll.register(near, select.POLLIN)
        unshare(Space.PROCESSES)
        try:
            self._fork(
                "node",
                order.node,
                order.incarnation,
                {network, *streams, far.fileno(), self.control.fileno()},
                lambda: run_node(setup, order, network, streams, self._tell, far),
            )
        finally:
            enter(self.processes, Space.PROCESSES)
            far.close()
            for fd in streams:
                os.close(fd)

    def _revive(self, order: Revive) -> None:
        """If the node has died meanwhile, the notice of that is the answer."""
        for channel in self.channels.values():
            if (channel.node, channel.incarnation) == (order.node, order.incarnation):
                streams = self._open_streams(order, order.program)
                with suppress(BrokenPipeError, ConnectionResetError):
                    send_request(channel.end, orders.encode(order), streams)
                for fd in streams:
                    os.close(fd)

    def _listen_to_init(self, fd: int) -> None:
        """It reports the end of a named program, which is passed on when its last output is in the log."""
        channel = self.channels[fd]
        try:
            data, _ = receive_request(channel.end)
        except BlockingIOError:
            return
        if data:
            notice = orders.decode_notice(data)
            assert isinstance(notice, Exited)
            self._hear_out(channel.node, notice.process)
            self._tell(notice)
            return
        self.poll.unregister(fd)
        self.channels.pop(fd).end.close()

    def _open_streams(self, order: Start | Revive, program: Program) -> list[int]:
        """The program's standard input, output and error."""
        setup = self._setup
        if file := program.environment.get(assertions.VARIABLE):
            self.assertion_files.guard(Path(setup.directory, assertions.FOLDER, Path(file).name))
        near, far = open_streams(program.terminal)
        with suppress(PermissionError):  # its user has too many large pipes already; a small one is only slower
            fcntl.fcntl(near[-1], fcntl.F_SETPIPE_SZ, OUTPUT_BYTES)
        path = Path(setup.directory) / "logs" / program.log
        kept = NodeOutput(near, path, setup.log_events, setup.started_ns)
        kept.on_lines = lambda lines: self._report_sites(order.node, lines)
        self.outputs[kept.fileno()] = _Output(order.node, order.incarnation, program.name, kept)
        self.poll.register(kept, select.POLLIN)
        return far

    def _report_sites(self, node: int, lines: bytes) -> None:
        for site in self.sites.log_lines(node, lines):
            self._tell(orders.Reached(node, site))

    def _listen_to(self, output: _Output) -> bool:
        """One piece of what it says; whether more may come."""
        events = output.kept.read()
        for event in events or ():
            self.sites.count(output.node, f"said:{event}")
            self._tell(Said(output.node, output.incarnation, event))
        if events is None:
            self.poll.unregister(output.kept)
            del self.outputs[output.kept.fileno()]
            output.kept.close()
        return events is not None

    def _hear_out(self, node: int, process: str | None = None) -> None:
        """Its program is gone: its last words are kept before anybody is told so."""
        for output in [one for one in self.outputs.values() if one.node == node and process in (None, one.process)]:
            while select.select([output.kept], [], [], 0)[0] and self._listen_to(output):
                pass

    def _help(self, order: Help, queue: int) -> None:
        network = self._box(CLIENTS_ADDRESS)
        environment = assertions.environment(Path(self._setup.directory), f"{CLIENTS}-{order.number + 1}", 1)
        self.assertion_files.guard(Path(environment[assertions.VARIABLE]))

        def run() -> int:
            os.environ.update(environment)
            sys.stdout = os.fdopen(1, "w", buffering=1, closefd=False)
            enter(network, Space.NETWORK)
            socket.sethostname(CLIENTS)
            self._tell(Started("helper", order.number, 1))
            self.control.close()
            function, arguments = pickle.loads(order.function)
            function(SeqQueue.from_fd(os.dup(queue)), *arguments)
            return 0

        self._fork("helper", order.number, 1, {network, queue, self.control.fileno()}, run)

    def _fork(self, role: Role, number: int, incarnation: int, keep: set[int], run: Callable[[], int]) -> None:
        """A child that does ``run`` and has no other descriptors than ``keep``."""
        name = {"switch": "switch", "helper": f"{CLIENTS}-{number + 1}"}.get(role) or f"{role}-{number + 1}"
        log = "supervisor" if role == "node" else name

        def child() -> int:
            close_all_but(keep)
            name_this_process(name)
            print_to(Path(self._setup.directory) / "logs" / f"{log}.log")
            return run()

        self.children.fork(_Child(role, number, incarnation), child)

    def _reap(self) -> None:
        for _, child, code in self.children.reap():
            if child.role == "node":
                self._hear_out(child.number)
            self._tell(Exited(child.role, child.number, child.incarnation, code))


class SupervisorError(HarnessFault):
    """The processes of a run cannot be started; the text says why."""


class Supervisor(LauncherHandle):
    """The harness's side. Its methods raise SupervisorError if the supervisor is gone."""

    exit_s = 1.0

    def __init__(self, log: Path) -> None:
        self.heard: deque[tuple[int, Notice]] = deque()
        """The notices that have not been handled, each with the pid of its sender."""
        self.log = log
        with log.open("ab") as output:
            super().__init__(__spec__.name, output=output)

    def tell(self, order: Order, fds: tuple[int, ...] = ()) -> None:
        self._send(orders.encode(order), fds)

    def _on_notice(self, data: bytes, pid: int, fds: Sequence[int]) -> None:
        self.heard.append((pid, orders.decode_notice(data)))

    def _error(self, how_it_ended: str) -> Exception:
        said = "".join(f": {line}" for line in self.log.read_text("utf-8", "replace").strip().splitlines()[-1:])
        return SupervisorError(f"the supervisor of the boxes has exited ({how_it_ended}){said}; see {self.log}")


def main() -> None:
    control_fd, parent = (int(word) for word in sys.argv[1:3])
    os.set_inheritable(control_fd, False)
    name_this_process("supervisor")
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    leave_the_machine()
    die_with_parent()
    if os.getppid() != parent:
        return
    alive, _outer = os.pipe()
    inner = os.fork()
    if inner:
        os.close(control_fd)
        os.close(alive)
        _, status = os.waitpid(inner, 0)
        os._exit(abs(os.waitstatus_to_exitcode(status)))
    die_with_parent()
    os.close(_outer)
    if select.select([alive], [], [], 0)[0]:
        return  # the outer one is gone already
    gc.collect()
    gc.freeze()
    _Server(socket.socket(fileno=control_fd)).run()


if __name__ == "__main__":
    main()
