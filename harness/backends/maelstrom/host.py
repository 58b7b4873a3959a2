"""The host: one single-threaded process that delivers every message between nodes, services and clients.

* Whether a message between nodes is delayed, lost or duplicated depends only on the seed, the link and the message's
  sequence number on that link. Runs with the same seed therefore agree, as long as the nodes send the same messages.
* Latency applies between nodes and to services.
  Faults apply only between nodes: services and clients are always reachable.
* A message from a node that has since died is still delivered. A message to a node that is down is lost.
* Each kind of protocol violation (*mistake*) is reported once per node, and the run continues.

The harness sends commands ``[name, request id, …]`` and gets ``["answer", request id, result]``. The host also sends
the notices of ``notices.py``.
"""

import errno
import gc
import heapq
import json
import math
import os
import pickle
import select
import signal
import socket
import sys
import time
from bisect import bisect_left
from collections.abc import Callable
from contextlib import suppress
from itertools import accumulate
from pathlib import Path
from typing import Any

import msgspec

from harness.backends.boxes.namespaces import die_with_parent, set_process_name
from harness.backends.link_proxy import LinkProxy, answer_frames
from harness.backends.maelstrom import notices
from harness.backends.maelstrom.program import FINAL_READS, PeerMessage, Program
from harness.clients.processes import run_load
from harness.ipc.children import print_to
from harness.ipc.frames import CONTROL_ADDRESS, decode_control, encode_frames
from harness.ipc.seq_queue import SeqQueue
from harness.maelstrom import messages
from harness.maelstrom.messages import HOST, SERVICES, Envelope, encode, line_of, read_envelope, read_head
from harness.maelstrom.services import Services
from harness.maelstrom.setting import MESSAGES_LOG, Setting, read_setting
from harness.maelstrom.topology import neighbours
from harness.record.rows import AgentEvent, RowWriter
from harness.systems.maelstrom import ENVELOPE
from harness.systems.resolve import system_used
from harness.systems.system import Cluster
from nemesis.draws import Draw, stream
from nemesis.faults.messages import NOBODY_TALKS
from nemesis.links import UNTOUCHED
from nemesis.plan import decode_plan

INIT_ID = 1
TOPOLOGY_ID = 2
"""The ``msg_id`` of the ``init`` and ``topology`` requests.
They start at 1 because some libraries omit a zero field."""
NO_SUCH_NODE = 1
UNAVAILABLE = 11
EVENTS_AT_ONCE = 64
BLOCKED_NS = 20_000
"""A poll that took longer than this has blocked, so its events just arrived.
Otherwise they may date from the previous poll."""
DELAY_STEP_NS = 100_000
DELAY_STEPS = 10_000
MESSAGES_KEPT = 200_000
ROWS_AT_ONCE = 1000
LONGEST_LINE = 16 << 20
REMARK = b"!"
"""Prefix of a line in which a client reports a protocol violation by its node, instead of sending a request."""
FIRST_OUTPUT_NS = 5_000_000_000
"""Messages from peers are held until a node's first output, or for this long after it reads ``init``. Many nodes handle
messages in threads, and set their own node id only after replying to ``init``."""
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


def is_client(name: str) -> bool:
    return name[:1] == "c" and name[1:].isdecimal()


def init_body(name: str, names: list[str]) -> bytes:
    return encode({"type": "init", "msg_id": INIT_ID, "node_id": name, "node_ids": names})


class Client:
    """A client connection. Its first line names a node, and each further line is a JSON body."""

    def __init__(self, connection: socket.socket, name: str) -> None:
        self.connection = connection
        self.name = name
        self.node: int | None = None
        self.rest = b""
        """The incomplete last line."""


class HostDelay:
    """A histogram of the delay that the host process itself adds to messages, on top of their simulated latency."""

    def __init__(self) -> None:
        self._steps = [0] * (DELAY_STEPS + 1)
        self._longest_ns = 0

    def add(self, delay_ns: int) -> None:
        self._steps[min(max(delay_ns, 0) // DELAY_STEP_NS, DELAY_STEPS)] += 1
        self._longest_ns = max(self._longest_ns, delay_ns)

    def quantiles(self) -> dict[str, float]:
        """Return the quantiles in milliseconds, rounded up to a tenth."""
        totals = list(accumulate(self._steps))
        samples = totals[-1]

        def quantile_ms(share: float) -> float:
            steps = bisect_left(totals, share * samples) + 1
            return steps * DELAY_STEP_NS / 1e6 if samples else 0.0

        return {"p50": quantile_ms(0.5), "p99": quantile_ms(0.99), "max": round(self._longest_ns / 1e6, 1)}


class Latencies:
    """Message latencies, determined by the seed, the link and the message's sequence number on that link."""

    def __init__(self, setting: Setting, seed: int) -> None:
        self.mean_ns = setting.latency_ms * 1e6
        self._distribution = setting.latency_dist
        self._seed = seed
        self._draws: dict[tuple[str, str], Draw] = {}

    def next_ns(self, source: str, target: str) -> int:
        if self._distribution == "constant" or not self.mean_ns:
            return int(self.mean_ns)
        link = (source, target)
        if link not in self._draws:
            self._draws[link] = stream(f"{self._seed}/latency/{source}>{target}")
        sample = self._draws[link]()
        return int(self.mean_ns * (2 * sample if self._distribution == "uniform" else -math.log(1 - sample)))


class MessageTrace:
    """Records the first ``MESSAGES_KEPT`` messages between nodes, for the report."""

    def __init__(self, path: Path, names: list[str]) -> None:
        self._writer = RowWriter(path)
        self._names = names
        self._rows: list[AgentEvent] = []
        self._rows_left = MESSAGES_KEPT

    def record(self, message: PeerMessage, time_ns: int, fate: str) -> None:
        if self._rows_left <= 0:
            return
        self._rows_left -= 1
        extra = {
            "name": message.kind,
            "source": self._names[message.source],
            "target": self._names[message.target],
            "sent_ns": message.sent_ns,
            "fate": fate,
        }
        self._rows.append(AgentEvent(time_ns, "message", extra=extra))
        if not self._rows_left:
            self._rows.append(AgentEvent(time_ns, "bounded", extra=MESSAGES_KEPT))
        if len(self._rows) >= ROWS_AT_ONCE:
            self.flush()

    def flush(self) -> None:
        self._writer.write(self._rows)
        self._rows.clear()


class _Timer(msgspec.Struct, order=True):
    due_ns: int
    serial: int
    """Keeps timers with the same due time in order."""
    action: Callable[..., None]
    arguments: tuple[Any, ...]


class Host:
    """``line`` is the queue to the harness."""

    def __init__(self, line: SeqQueue, setup: Setup) -> None:
        plan = decode_plan(setup.plan)
        self.control = line
        self.setup = setup
        self.setting = read_setting(system_used(plan).arguments)
        self.names = [node.name for node in setup.cluster.nodes]
        self.numbers = {name: number for number, name in enumerate(self.names)}
        self.neighbours = neighbours(self.setting.topology, self.names)
        self.nodes: dict[int, Program] = {}
        self.clients: dict[str, Client] = {}
        self.services = Services(plan.seed)
        commands: dict[str, Callable[..., Any]] = {
            "start": self._start,
            "began": self._set_log_start,
            "counters": self._counters,
        }
        self._proxy: LinkProxy[None] = LinkProxy(plan.seed, commands)
        self.links = self._proxy.links
        self.latencies = Latencies(self.setting, plan.seed)
        self.own_delay = HostDelay()
        self.counts = {"between_nodes": 0, "with_services": 0, "with_clients": 0, "lost": 0, "undeliverable": 0}
        self._reported: set[tuple[int, str]] = set()
        """The (node, kind) of the mistakes that have been reported."""
        self._timers: list[_Timer] = []
        self._timer_count = 0
        self._client_count = 0
        self._message_count = 0
        self._log_sent = self.setting.log_net in ("send", "both")
        self._log_received = self.setting.log_net in ("recv", "both")
        self._polled_ns = time.monotonic_ns()
        self._arrived_ns = self._polled_ns
        """The earliest time at which the current input may have arrived. Latencies count from here."""
        self._trace = MessageTrace(Path(setup.directory) / "trace" / "network.1.rows", self.names)
        self._epoll = select.epoll()
        self._handlers: dict[int, Callable[[], None]] = {}
        self._listener = socket.socket(socket.AF_UNIX)
        self._listener.bind(setup.clients)
        self._listener.listen(1000)
        self._listener.setblocking(False)
        self._watch(self._listener.fileno(), self._on_connection)
        self._watch(line.fileno(), self._on_command)

    def run(self) -> None:
        """Handle input and timers. Raises EOFError when the harness closes its queue."""
        handlers = self._handlers
        timers = self._timers
        while True:
            before_ns = time.monotonic_ns()
            timeout_s = max(0.0, (timers[0].due_ns - before_ns) / 1e9) if timers else None
            events = self._epoll.poll(timeout_s, EVENTS_AT_ONCE)
            now_ns = time.monotonic_ns()
            self._arrived_ns = now_ns if now_ns - before_ns > BLOCKED_NS else self._polled_ns
            self._polled_ns = now_ns
            for fd, _ in events:
                if fd in handlers:  # an earlier handler may have closed it
                    handlers[fd]()
            while timers and timers[0].due_ns <= time.monotonic_ns():
                timer = heapq.heappop(timers)
                timer.action(*timer.arguments)

    def watch_load(self, load_pid: int) -> None:
        """Report the exit of the load process."""
        ended = os.pidfd_open(load_pid)

        def on_end() -> None:
            self._unwatch(ended)
            _, status = os.waitpid(load_pid, 0)
            self._notify(notices.LoadEnded(os.waitstatus_to_exitcode(status)))

        self._watch(ended, on_end)

    def close(self) -> None:
        for program in self.nodes.values():
            with suppress(ProcessLookupError):
                os.killpg(program.process.pid, signal.SIGKILL)
        self._trace.flush()

    def _watch(self, fd: int, action: Callable[[], None]) -> None:
        self._handlers[fd] = action
        self._epoll.register(fd, select.EPOLLIN)

    def _unwatch(self, fd: int) -> None:
        if self._handlers.pop(fd, None) is not None:
            self._epoll.unregister(fd)

    def _schedule(self, time_ns: int, action: Callable[..., None], *arguments: Any) -> None:
        self._timer_count += 1
        heapq.heappush(self._timers, _Timer(time_ns, self._timer_count, action, arguments))

    # -- commands ------------------------------------------------------------------------------------------------------

    def _notify(self, notice: notices.Notice) -> None:
        source = incarnation = 0  # the backend reads these from the notice, not from its frame
        for frame in encode_frames(source, incarnation, (CONTROL_ADDRESS,), msgspec.to_builtins(notice)):
            self.control.put(frame)

    def _on_command(self) -> None:
        word, number, *rest = decode_control(self.control.get())
        result = self._proxy.execute(word, *rest)
        if "untouched" in result and not self.counts["between_nodes"]:  # say why a link fault had no effect
            result[NOBODY_TALKS] = "the nodes have not sent each other any message yet"
        for frame in answer_frames(number, result):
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
        self._watch(program.output, lambda: self._on_output(program))
        self._watch(program.log.fileno(), lambda: self._on_log(program))
        self._watch(program.ended, lambda: self._on_end(program))
        self._notify(notices.Started(number, incarnation, program.process.pid))
        self._send_line(program, self._new_message(HOST, name, init_body(name, self.names)))
        self._await_reading(program)

    def _on_log(self, program: Program) -> None:
        if program.log.read() is None:
            self._unwatch(program.log.fileno())

    def _on_end(self, program: Program) -> None:
        for _ in range(FINAL_READS):
            self._on_output(program)
        for fd in (program.output, program.log.fileno(), program.ended):
            self._unwatch(fd)
        with suppress(ProcessLookupError):  # its leftover children
            os.killpg(program.process.pid, signal.SIGKILL)
        program.close()
        if self.nodes.get(program.number) is program:
            del self.nodes[program.number]
        for client in [candidate for candidate in self.clients.values() if candidate.node == program.number]:
            self._hang_up(client)  # waiting clients learn that no answer will come
        self._notify(notices.Exited(program.number, program.incarnation, program.process.returncode))

    def _report_mistake(self, program: Program, kind: str, text: str) -> None:
        if self.setting.one_mistake and kind in messages.BAD_LINES:
            program.ignored = True
        if (program.number, kind) not in self._reported:
            self._reported.add((program.number, kind))
            program.log_note(f"host: mistake: {text}")
            self._notify(notices.Mistake(program.number, program.incarnation, kind, text))

    def _send_line(self, program: Program, line: bytes) -> None:
        if self._log_received:
            self._log("recv", line)
        if program.send(line):
            self._schedule(time.monotonic_ns() + program.poll_ns, self._send_backlog, program)

    def _send_backlog(self, program: Program) -> None:
        if self.nodes.get(program.number) is program and program.send_backlog():
            self._schedule(time.monotonic_ns() + program.poll_ns, self._send_backlog, program)

    # -- messages -----------------------------------------------------------------------------------------------------

    def _new_message(self, source: str, dest: str, body: bytes | msgspec.Raw) -> bytes:
        """Give the message the next id, log it as sent, and return its line."""
        self._message_count += 1
        line = line_of(self._message_count, source, dest, body)
        if self._log_sent:
            self._log("send", line)
        return line

    def _log_arrived(self, message: Envelope) -> None:
        """Log a message from a client or service as both sent and received."""
        if self._log_sent or self._log_received:
            line = self._new_message(message.src, message.dest, message.body)
            if self._log_received:
                self._log("recv", line)

    def _log(self, verb: str, line: bytes) -> None:
        with (Path(self.setup.directory) / "logs" / MESSAGES_LOG).open("ab") as file:
            file.write(b"%b %b" % (verb.encode(), line))

    def _on_output(self, program: Program) -> None:
        lines = program.lines()
        if lines is None:
            self._unwatch(program.output)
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
        source = program.name
        dest = message.dest
        if message.src != source and not is_client(message.src):  # it may forward a client's request
            self._report_mistake(program, "src", f"src is {message.src!r}; it must be the node's own name, {source!r}")
        if dest in self.numbers:
            self.counts["between_nodes"] += 1
            line = self._new_message(message.src, dest, message.body)
            self._route(program.number, self.numbers[dest], kind, line)
        elif dest in SERVICES:
            self.counts["with_services"] += 1
            self._log_arrived(message)
            caller = message.src if message.src in self.clients else source
            due_ns = self._arrived_ns + self.latencies.next_ns(source, dest)
            self._schedule(due_ns, self._call_service, caller, dest, message.body)
        elif dest in self.clients:
            self.counts["with_clients"] += 1
            self._log_arrived(message)
            self._answer(self.clients[dest], bytes(message.body))
            self.own_delay.add(time.monotonic_ns() - self._arrived_ns)
        elif dest == HOST:
            self._on_handshake_reply(program, kind, in_reply_to, message.body)
        elif not is_client(dest):  # a reply to a client that gave up is legal
            hint = f"valid destinations are {', '.join((*self.names, *SERVICES))} and clients"
            self._report_mistake(program, "dest", f"it sent to the unknown destination {dest!r}; {hint}")

    def _route(self, source: int, target: int, kind: str, line: bytes) -> None:
        """Apply the link's latency and faults. A message's *fate* lists the extra delay of each copy that arrives."""
        sent_ns = self._arrived_ns
        message = PeerMessage(source, target, kind, line, sent_ns)
        latency_ns = self.latencies.next_ns(self.names[source], self.names[target])
        fate = self.links.fate(source, target, sent_ns) if source != target else UNTOUCHED
        if not fate:
            self.counts["lost"] += 1
            self._trace.record(message, sent_ns + latency_ns, "lost")
        for extra_ns in fate:
            due_ns = sent_ns + latency_ns + extra_ns
            if due_ns > self._polled_ns:
                self._schedule(due_ns, self._deliver, message, due_ns)
            else:
                self._deliver(message, due_ns)

    def _deliver(self, message: PeerMessage, due_ns: int) -> None:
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

    def _await_reading(self, program: Program) -> None:
        """Once the node has read ``init``, set a timer to deliver its held messages.

        The node may be waiting for its peers.
        """
        if program.held is None or self.nodes.get(program.number) is not program:
            return
        if program.has_read():
            self._schedule(time.monotonic_ns() + FIRST_OUTPUT_NS, self._deliver_held, program)
        else:
            self._schedule(time.monotonic_ns() + READ_POLL_NS, self._await_reading, program)

    def _deliver_held(self, program: Program) -> None:
        held = program.held or []
        program.held = None
        now_ns = time.monotonic_ns()
        for message in held:
            self._deliver(message, now_ns)

    def _call_service(self, caller: str, service: str, body: msgspec.Raw) -> None:
        asked = json.loads(bytes(body).decode(errors="replace"))
        answer = self.services.ask(service, caller, asked)
        self.counts["with_services"] += 1
        if caller not in self.numbers:  # a node forwarded the request of a client
            if caller in self.clients:
                self._answer(self.clients[caller], json.dumps(answer).encode())
            return
        due_ns = time.monotonic_ns() + self.latencies.next_ns(service, caller)
        line = self._new_message(service, caller, json.dumps(answer, separators=(",", ":")).encode())
        self._schedule(due_ns, self._deliver_reply, self.numbers[caller], line)

    def _deliver_reply(self, target: int, line: bytes) -> None:
        if target in self.nodes:
            self._send_line(self.nodes[target], line)

    def _on_handshake_reply(self, program: Program, kind: str, in_reply_to: Any, body: msgspec.Raw) -> None:
        """Handle a reply to the host's ``init`` or ``topology``."""
        if program.ready or (program.initialized and (kind, in_reply_to) == ("init_ok", INIT_ID)):
            if kind in ("init_ok", "topology_ok"):
                self._report_mistake(program, "again", f"it sent {kind} again; each request needs only one reply")
            return
        asked, msg_id = ("topology", TOPOLOGY_ID) if program.initialized else ("init", INIT_ID)
        if (kind, in_reply_to) != (f"{asked}_ok", msg_id):
            wanted = f'type "{asked}_ok" and the msg_id of the request, {msg_id}, as in_reply_to'
            answer = f"type {kind!r} and in_reply_to {in_reply_to}"
            self._report_mistake(program, "init", f"{asked} was answered with {answer}; expected {wanted}")
            return
        if asked == "topology" and (more := sorted(set(msgspec.json.decode(body)) - ENVELOPE)):
            self._report_mistake(program, "answer", f"{kind} must have no extra fields, but it has {', '.join(more)}")
        program.initialized = True
        if asked == "init" and self.setting.workload == "broadcast":
            request = encode({"type": "topology", "msg_id": TOPOLOGY_ID, "topology": self.neighbours})
            self._send_line(program, self._new_message(HOST, program.name, request))
            return
        program.ready = True
        self._notify(notices.Ready(program.number, program.incarnation))

    # -- clients ------------------------------------------------------------------------------------------------------

    def _on_connection(self) -> None:
        connection, _ = self._listener.accept()
        self._client_count += 1
        client = Client(connection, f"c{self._client_count}")
        self.clients[client.name] = client
        self._watch(connection.fileno(), lambda: self._on_client(client))

    def _on_client(self, client: Client) -> None:
        try:
            data = client.connection.recv(1 << 16, socket.MSG_DONTWAIT)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            self._hang_up(client)
            return
        *lines, client.rest = (client.rest + data).split(b"\n")
        for line in lines:
            if client.node is None:
                client.node = int(line)
                continue
            program = self.nodes.get(client.node)
            if line[:1] == REMARK:
                if program is not None:
                    self._report_mistake(program, "value", line[1:].decode())
                continue
            self.counts["with_clients"] += 1
            if program is None or not program.ready:
                code, why = (UNAVAILABLE, "it has not answered init yet") if program else (NO_SUCH_NODE, "it is down")
                asked = read_head(line).msg_id
                self._answer(client, encode({"type": "error", "in_reply_to": asked, "code": code, "text": why}))
                continue
            self._send_line(program, self._new_message(client.name, program.name, line))
            self.own_delay.add(time.monotonic_ns() - self._arrived_ns)

    def _answer(self, client: Client, body: bytes) -> None:
        with suppress(OSError):  # the client has disconnected
            client.connection.sendall(body + b"\n")

    def _hang_up(self, client: Client) -> None:
        self._unwatch(client.connection.fileno())
        client.connection.close()
        self.clients.pop(client.name, None)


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


def main() -> None:
    """``host.py CONTROL_FD LOAD_FD``"""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    line, load = (SeqQueue.from_fd(int(word)) for word in sys.argv[1:3])
    setup: Setup = pickle.loads(line.get())
    gc.collect()
    gc.freeze()
    load_pid = load_process(setup, load)
    load.close()
    raise_priority()
    host = Host(line, setup)
    host.watch_load(load_pid)
    try:
        with suppress(EOFError):
            host.run()
    finally:
        host.close()


if __name__ == "__main__":
    main()
