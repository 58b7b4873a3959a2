"""The host: one single-threaded process that delivers every message between nodes, services and clients.

* Whether a message between nodes is delayed, lost or duplicated depends only on the seed, the link and the message's
  sequence number on that link. Runs with the same seed therefore agree, as long as the nodes send the same messages.
* Latency applies between nodes and to services.
  Faults apply only between nodes: services and clients are always reachable.
* A message from a node that has since died is still delivered. A message to a node that is down is lost.
* Each kind of protocol violation (*mistake*) is reported once per node, and the run continues.

The harness sends commands ``[name, request id, …]`` and gets ``["answer", request id, result]``. The host also sends
the notices of ``notices.py``.

A node is identified by its name in messages, and by its number elsewhere. A ``Program`` is its running process. The
*services* are Maelstrom's built-in stores, such as ``lin-kv``. The clients run in the *load process*.
"""

import errno
import gc
import json
import os
import pickle
import signal
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec

from harness.backends.isolation.namespaces import (
    Space,
    die_with_parent,
    enter_user_namespace,
    set_process_name,
    unshare,
)
from harness.backends.link_proxy import LinkProxy, answer_frames
from harness.backends.output_limit import prints_too_much
from harness.backends.restored_files import Restoration
from harness.backends.restoring_mounts import restore_files
from harness.foreign.maelstrom import messages
from harness.foreign.maelstrom.backend import notices
from harness.foreign.maelstrom.backend.client_listener import Client, ClientListener
from harness.foreign.maelstrom.backend.event_loop import EventLoop
from harness.foreign.maelstrom.backend.latency import HostDelay, Latencies
from harness.foreign.maelstrom.backend.message_log import MessageLog, MessageTrace
from harness.foreign.maelstrom.backend.program import FINAL_READS, PeerMessage, Program
from harness.foreign.maelstrom.messages import HOST, SERVICES, Envelope, encode, read_envelope, read_head
from harness.foreign.maelstrom.services import Services
from harness.foreign.maelstrom.setting import MESSAGES_LOG, read_setting
from harness.foreign.maelstrom.topology import neighbours
from harness.host.children import print_to
from harness.host.syscalls import pidfd_open
from harness.programs.clients.processes import run_load
from harness.systems.bundled.maelstrom import ENVELOPE
from harness.systems.loading.from_plan import system_used
from harness.systems.system import Cluster
from nemesis.faults.active_links import UNTOUCHED
from nemesis.faults.messages import NOBODY_TALKS
from nemesis.plan import decode_plan
from paxos_impl.ipc.frames import CONTROL_ADDRESS, decode_control, encode_frames
from paxos_impl.ipc.seq_queue import SeqQueue

INIT_ID = 1
TOPOLOGY_ID = 2
"""The ``msg_id`` of the ``init`` and ``topology`` requests.

They start at 1 because some libraries omit a zero field.
"""
NO_SUCH_NODE = 1
UNAVAILABLE = 11
"""Error codes of the Maelstrom protocol."""
LONGEST_LINE = 16 << 20
REMARK = b"!"
"""Prefix of a line in which a client reports a protocol violation by its node, instead of sending a request."""
FIRST_OUTPUT_NS = 5_000_000_000
"""Messages from peers are held until a node's first output, or for this long after it reads ``init``.

Many nodes handle messages in threads, and set their own node id only after replying to ``init``.
"""
READ_POLL_NS = 200_000_000
"""How often to check whether a node has read ``init``. A JVM can take a long time to start."""
NICE_BOOST = 10
"""How far the host lowers its nice value if real-time scheduling is not allowed."""


class Setup(msgspec.Struct, frozen=True):
    plan: bytes
    directory: str
    clients: str
    """The path of the socket to which clients connect."""
    cluster: Cluster
    started_ns: int
    restoration: Restoration | None = None


def is_client(name: str) -> bool:
    return name[:1] == "c" and name[1:].isdecimal()


def init_body(name: str, names: list[str]) -> bytes:
    return encode({"type": "init", "msg_id": INIT_ID, "node_id": name, "node_ids": names})


class Host:
    """Starts the nodes and routes their messages. ``line`` is the control queue to the harness."""

    def __init__(self, line: SeqQueue, setup: Setup) -> None:
        plan = decode_plan(setup.plan)
        self.control = line
        self.setup = setup
        self.setting = read_setting(system_used(plan).arguments)
        self.names = [node.name for node in setup.cluster.nodes]
        self.numbers = {name: number for number, name in enumerate(self.names)}
        self.neighbours = neighbours(self.setting.topology, self.names)
        self.nodes: dict[int, Program] = {}
        """The nodes that are up, by number."""
        self._limits_output = not plan.virtual.processor_s
        self.services = Services(plan.seed)
        commands: dict[str, Callable[..., Any]] = {
            "start": self._start,
            "began": self._set_log_start,
            "counters": self._counters,
        }
        self._proxy: LinkProxy[None] = LinkProxy(
            plan.seed, commands, lambda: self._loop.count_timers(self._deliver_observed)
        )
        self.links = self._proxy.links
        self.latencies = Latencies(self.setting, plan.seed)
        self.own_delay = HostDelay()
        self.counts = {"between_nodes": 0, "with_services": 0, "with_clients": 0, "lost": 0, "undeliverable": 0}
        self._reported: set[tuple[int, str]] = set()
        """The (node, kind) of the mistakes that have been reported."""
        self._log = MessageLog(Path(setup.directory) / "logs" / MESSAGES_LOG, self.setting.log_net)
        self._trace = MessageTrace(Path(setup.directory) / "trace" / "network.1.rows", self.names)
        self._loop = EventLoop()
        self._listener = ClientListener(setup.clients, self._loop, self._on_client_line)
        self.clients = self._listener.clients
        self._loop.watch(line.fileno(), self._on_command)

    def run(self) -> None:
        """Handle input and timers. Raises EOFError when the harness closes its queue."""
        self._loop.run()

    def watch_load(self, load_pid: int) -> None:
        """Report the exit of the load process."""
        ended = pidfd_open(load_pid)

        def on_end() -> None:
            self._loop.unwatch(ended)
            _, status = os.waitpid(load_pid, 0)
            self._notify(notices.LoadEnded(os.waitstatus_to_exitcode(status)))

        self._loop.watch(ended, on_end)

    def close(self) -> None:
        for program in self.nodes.values():
            with suppress(ProcessLookupError):
                os.killpg(program.process.pid, signal.SIGKILL)
        self._trace.flush()

    # -- commands ------------------------------------------------------------------------------------------------------

    def _notify(self, notice: notices.Notice) -> None:
        source = incarnation = 0  # the backend reads these from the notice, not from its frame
        for frame in encode_frames(source, incarnation, (CONTROL_ADDRESS,), msgspec.to_builtins(notice)):
            self.control.put(frame)

    def _on_command(self) -> None:
        command, request_id, *arguments = decode_control(self.control.get())
        result = self._proxy.execute(command, *arguments)
        if "untouched" in result and not self.counts["between_nodes"]:  # say why a link fault had no effect
            result[NOBODY_TALKS] = "the nodes have not sent each other any message yet"
        for frame in answer_frames(request_id, result):
            self.control.put(frame)

    def _set_log_start(self, started_ns: int) -> None:
        for program in self.nodes.values():
            program.log.started_ns = started_ns

    def _counters(self) -> dict[str, Any]:
        overflowed = sum(program.overflowed for program in self.nodes.values())
        return {"messages": self.counts | {"overflowed": overflowed}, "own_delay_ms": self.own_delay.quantiles()}

    # -- nodes --------------------------------------------------------------------------------------------------------

    def _start(self, number: int, incarnation: int, started_ns: int) -> None:
        name = self.names[number]
        log = Path(self.setup.directory) / "logs" / f"{name}.{incarnation}.log"
        try:
            program = Program(number, name, incarnation, self.setting.command, log, started_ns)
        except OSError as error:
            foreign = "it was built for another operating system or processor"
            reason = foreign if error.errno == errno.ENOEXEC else error.strerror
            self._notify(
                notices.NotStarted(number, incarnation, f"{self.setting.command[0]} cannot be started: {reason}")
            )
            return
        self.nodes[number] = program
        if self._limits_output:
            excess = notices.OverLimit(number, incarnation, prints_too_much(name, log.name))
            program.log.on_excess = lambda: self._notify(excess)
        self._loop.watch(program.output, lambda: self._on_output(program))
        self._loop.watch(program.log.fileno(), lambda: self._on_log(program))
        self._loop.watch(program.ended, lambda: self._on_exit(program))
        self._notify(notices.Started(number, incarnation, program.process.pid))
        self._send_line(program, self._log.new_message(HOST, name, init_body(name, self.names)))
        self._await_reading(program)

    def _is_running(self, program: Program) -> bool:
        """A timer can outlive its program, whose node may even have been restarted."""
        return self.nodes.get(program.number) is program

    def _on_log(self, program: Program) -> None:
        if program.log.read() is None:
            self._loop.unwatch(program.log.fileno())

    def _on_exit(self, program: Program) -> None:
        for _ in range(FINAL_READS):
            self._on_output(program)
        for fd in (program.output, program.log.fileno(), program.ended):
            self._loop.unwatch(fd)
        with suppress(ProcessLookupError):  # its leftover children
            os.killpg(program.process.pid, signal.SIGKILL)
        program.close()
        if self._is_running(program):
            del self.nodes[program.number]
        self._listener.disconnect_from(program.number)  # waiting clients learn that no answer will come
        self._notify(notices.Exited(program.number, program.incarnation, program.process.returncode))

    def _report_mistake(self, program: Program, kind: str, text: str) -> None:
        if self.setting.one_mistake and kind in messages.BAD_LINES:
            program.ignored = True
        if (program.number, kind) not in self._reported:
            self._reported.add((program.number, kind))
            program.log_note(f"host: mistake: {text}")
            self._notify(notices.Mistake(program.number, program.incarnation, kind, text))

    def _send_line(self, program: Program, line: bytes) -> None:
        self._log.received(line)
        if program.send(line):
            self._loop.schedule(time.monotonic_ns() + program.poll_ns, self._send_backlog, program)

    def _send_backlog(self, program: Program) -> None:
        if self._is_running(program) and program.send_backlog():
            self._loop.schedule(time.monotonic_ns() + program.poll_ns, self._send_backlog, program)

    # -- messages -----------------------------------------------------------------------------------------------------

    def _on_output(self, program: Program) -> None:
        lines = program.lines()
        if lines is None:
            self._loop.unwatch(program.output)
            return
        if lines and program.held is not None:
            self._deliver_held(program)
        for line in lines:
            if program.ignored or not line.strip():
                continue
            try:
                message = read_envelope(line)
                head = read_head(message.body)
            except messages.UNREADABLE:
                self._report_mistake(program, *messages.explain_malformed(line))
                continue
            self._on_message(program, message, str(head.type), head.in_reply_to)
        if len(program.rest) > LONGEST_LINE:
            self._report_mistake(program, "newline", "16 MB without a newline: every message must end with one")
            program.rest = b""

    def _on_message(self, program: Program, message: Envelope, kind: str, in_reply_to: Any) -> None:
        """Pass a node's message to its destination: a node, a service, a client or the host itself."""
        source = program.name
        dest = message.dest
        if message.src != source and not is_client(message.src):  # it may forward a client's request
            self._report_mistake(program, "src", f"src is {message.src!r}; it must be the node's own name, {source!r}")
        if dest in self.numbers:
            self.counts["between_nodes"] += 1
            line = self._log.new_message(message.src, dest, message.body)
            self._route(program.number, self.numbers[dest], kind, line)
        elif dest in SERVICES:
            self.counts["with_services"] += 1
            self._log.sent_and_received(message)
            caller = message.src if message.src in self.clients else source
            due_ns = self._loop.arrived_ns + self.latencies.next_ns(source, dest)
            self._loop.schedule(due_ns, self._call_service, caller, dest, message.body)
        elif dest in self.clients:
            self.counts["with_clients"] += 1
            self._log.sent_and_received(message)
            self.clients[dest].answer(bytes(message.body))
            self.own_delay.add(time.monotonic_ns() - self._loop.arrived_ns)
        elif dest == HOST:
            self._on_handshake_reply(program, kind, in_reply_to, message.body)
        elif not is_client(dest):  # a reply to a client that gave up is legal
            hint = f"valid destinations are {', '.join((*self.names, *SERVICES))} and clients"
            self._report_mistake(program, "dest", f"it sent to the unknown destination {dest!r}; {hint}")

    def _route(self, source: int, target: int, kind: str, line: bytes) -> None:
        """Apply the link's latency and faults. A message's *fate* lists the extra delay of each copy that arrives."""
        sent_ns = self._loop.arrived_ns
        message = PeerMessage(source, target, kind, line, sent_ns)
        latency_ns = self.latencies.next_ns(self.names[source], self.names[target])
        has_fault = source != target and (source, target) in self.links.by_link
        fate = self.links.fate(source, target, sent_ns) if has_fault else UNTOUCHED
        deliver = self._deliver_observed if has_fault else self._deliver
        if not fate:
            self.counts["lost"] += 1
            self._trace.record(message, sent_ns + latency_ns, "lost")
        for extra_ns in fate:
            due_ns = sent_ns + latency_ns + extra_ns
            if due_ns > self._loop.polled_ns:
                self._loop.schedule(due_ns, deliver, message, due_ns)
            else:
                deliver(message, due_ns)

    def _deliver_observed(self, message: PeerMessage, due_ns: int) -> None:
        self.links.on_departure((message.source, message.target), self._loop.now_ns)
        self._deliver(message, due_ns)

    def _deliver(self, message: PeerMessage, due_ns: int) -> None:
        """Hand a message to its target node, unless that is down or still starting (see ``FIRST_OUTPUT_NS``)."""
        program = self.nodes.get(message.target)
        if program is None:
            self.counts["undeliverable"] += 1
            self._trace.record(message, due_ns, "lost")
            return
        if program.held is not None:
            program.held.append(message)
            return
        self._send_line(program, message.line)
        now_ns = time.monotonic_ns()
        self.own_delay.add(now_ns - due_ns)
        self._trace.record(message, now_ns, "delivered")

    def _call_service(self, caller: str, service: str, body: msgspec.Raw) -> None:
        asked = json.loads(bytes(body).decode(errors="replace"))
        answer = self.services.ask(service, caller, asked)
        self.counts["with_services"] += 1
        if caller not in self.numbers:  # a node forwarded the request of a client
            if caller in self.clients:
                self.clients[caller].answer(json.dumps(answer).encode())
            return
        due_ns = time.monotonic_ns() + self.latencies.next_ns(service, caller)
        line = self._log.new_message(service, caller, json.dumps(answer, separators=(",", ":")).encode())
        self._loop.schedule(due_ns, self._deliver_reply, self.numbers[caller], line)

    def _deliver_reply(self, target: int, line: bytes) -> None:
        if target in self.nodes:
            self._send_line(self.nodes[target], line)

    # -- the handshake: init, and then topology if the workload is broadcast -------------------------------------------

    def _await_reading(self, program: Program) -> None:
        """Once the node has read ``init``, set a timer to deliver its held messages.

        The node may be waiting for its peers.
        """
        if program.held is None or not self._is_running(program):
            return
        if program.has_read():
            self._loop.schedule(time.monotonic_ns() + FIRST_OUTPUT_NS, self._deliver_held, program)
        else:
            self._loop.schedule(time.monotonic_ns() + READ_POLL_NS, self._await_reading, program)

    def _deliver_held(self, program: Program) -> None:
        held = program.held or []
        program.held = None
        now_ns = time.monotonic_ns()
        for message in held:
            self._deliver(message, now_ns)

    def _on_handshake_reply(self, program: Program, kind: str, in_reply_to: Any, body: msgspec.Raw) -> None:
        repeats_init_ok = program.initialized and kind == "init_ok" and in_reply_to == INIT_ID
        if program.ready or repeats_init_ok:
            if kind in ("init_ok", "topology_ok"):
                self._report_mistake(program, "again", f"it sent {kind} again; each request needs only one reply")
            return
        asked, msg_id = ("topology", TOPOLOGY_ID) if program.initialized else ("init", INIT_ID)
        if kind != f"{asked}_ok" or in_reply_to != msg_id:
            wanted = f'type "{asked}_ok" and the msg_id of the request, {msg_id}, as in_reply_to'
            answer = f"type {kind!r} and in_reply_to {in_reply_to}"
            self._report_mistake(program, "init", f"{asked} was answered with {answer}; expected {wanted}")
        elif asked == "init":
            self._on_init_ok(program)
        else:
            self._on_topology_ok(program, body)

    def _on_init_ok(self, program: Program) -> None:
        program.initialized = True
        if self.setting.workload == "broadcast":
            request = encode({"type": "topology", "msg_id": TOPOLOGY_ID, "topology": self.neighbours})
            self._send_line(program, self._log.new_message(HOST, program.name, request))
        else:
            self._mark_ready(program)

    def _on_topology_ok(self, program: Program, body: msgspec.Raw) -> None:
        extra_fields = sorted(set(msgspec.json.decode(body)) - ENVELOPE)
        if extra_fields:
            text = f"topology_ok must have no extra fields, but it has {', '.join(extra_fields)}"
            self._report_mistake(program, "answer", text)
        self._mark_ready(program)

    def _mark_ready(self, program: Program) -> None:
        program.ready = True
        self._notify(notices.Ready(program.number, program.incarnation))

    # -- clients ------------------------------------------------------------------------------------------------------

    def _on_client_line(self, client: Client, node: int, line: bytes) -> None:
        program = self.nodes.get(node)
        if line.startswith(REMARK):
            if program is not None:
                self._report_mistake(program, "value", line.removeprefix(REMARK).decode())
            return
        self.counts["with_clients"] += 1
        if program is None:
            client.refuse(line, NO_SUCH_NODE, "it is down")
        elif not program.ready:
            client.refuse(line, UNAVAILABLE, "it has not answered init yet")
        else:
            self._send_line(program, self._log.new_message(client.name, program.name, line))
            self.own_delay.add(time.monotonic_ns() - self._loop.arrived_ns)


def load_process(setup: Setup, line: SeqQueue) -> int:
    """Start the process that runs the load once it is given a workload. Returns its pid."""
    host = os.getpid()
    pid = os.fork()
    if pid:
        return pid
    code = 1
    try:
        die_with_parent()
        if os.getppid() == host:
            print_to(Path(setup.directory) / "logs" / "clients.log")
            set_process_name("clients")
            with suppress(EOFError):
                run_load(line, setup.plan, setup.cluster, line.get().decode(), setup.directory)
            code = 0
    finally:
        sys.stderr.flush()
        os._exit(code)


def raise_priority() -> None:
    """Raise the host's priority if allowed, so that a busy machine does not delay messages. Nodes do not inherit it."""
    try:
        os.sched_setscheduler(0, os.SCHED_RR | os.SCHED_RESET_ON_FORK, os.sched_param(1))
    except OSError:
        with suppress(OSError):  # only root may lower its nice value
            os.nice(-NICE_BOOST)


def _restore_files(setup: Setup) -> None:
    """Only this needs namespaces. Without them the harness finds that the files were not restored."""
    with suppress(OSError):
        enter_user_namespace()
        unshare(Space.MOUNTS)  # in a new user namespace, no mount propagates to the host
        restore_files(setup.restoration, kept=[Path(setup.directory), Path(setup.clients).parent.resolve()])


def main() -> None:
    """``host.py CONTROL_FD LOAD_FD``"""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    control, load = (SeqQueue.from_fd(int(word)) for word in sys.argv[1:3])
    setup: Setup = pickle.loads(control.get())
    if setup.restoration is not None:
        _restore_files(setup)
    gc.collect()
    gc.freeze()
    load_pid = load_process(setup, load)
    load.close()
    raise_priority()
    host = Host(control, setup)
    host.watch_load(load_pid)
    try:
        with suppress(EOFError):
            host.run()
    finally:
        host.close()


if __name__ == "__main__":
    main()
