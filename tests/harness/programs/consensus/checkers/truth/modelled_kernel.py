"""Simulates ``program.py`` with lossy links, stalls and crashes, and writes the run directory that the harness would."""

import heapq
import random
from collections import defaultdict, deque
from dataclasses import dataclass, field
from itertools import count

import msgspec

from harness.checkers.case import Case
from harness.programs.consensus.system import Declaration
from harness.record import activity
from harness.record.activity import Act
from harness.record.file_operations import FileOperation, write_file_operations
from harness.record.rows import FaultEvent, RecordedRun
from harness.record.store import write_rows
from nemesis.plan import SECOND, Cluster, Fault, Plan, SystemUsed
from nemesis.targets.child_processes import HIT
from tests.harness.programs.consensus.checkers.truth.program import ACCEPTORS, ONE_BY_ONE, PATTERNS, PROPOSERS, main_of

CALL_NS = 2000
START_NS = 100 * SECOND
BLOCKED = object()
CRASH_POINTS = (("send",), ("print", "put"), ("store", "store_durably", "sync"), ("receive", "get", "sleep"))
WAITS = (Act.WAIT, Act.TIMED_WAIT, Act.SLEEP)


@dataclass(eq=False)
class Channel:
    items: deque = field(default_factory=deque)
    waiters: deque = field(default_factory=deque)
    act: Act | None = None
    """What a read from it shows."""


@dataclass(eq=False)
class Node:
    name: str
    incarnation: int = 0
    processes: list = field(default_factory=list)
    pipe: Channel | None = None
    is_active: bool = False


@dataclass(eq=False)
class Process:
    node: Node
    pid: int
    threads: list = field(default_factory=list)
    queues: dict = field(default_factory=lambda: defaultdict(Channel))
    socket: Channel = field(default_factory=lambda: Channel(act=Act.RECEIVE))
    mutex: Channel = field(default_factory=lambda: Channel(deque([None])))
    is_active: bool = False


@dataclass(eq=False)
class Thread:
    process: Process
    tid: int
    calls: object
    is_idle: bool = False
    turn: int = 0
    """Counts its waits, so that an old timeout does nothing."""


class ModelledRun:
    """``is_real_time``: it records what real time would show. Its stalls then stay within the margin."""

    def __init__(self, style, *, is_real_time=False):
        self.style = style
        self.is_real_time = is_real_time
        self.rng = rng = random.Random(f"kernel {style.seed}")
        self.unit_ns = round(style.unit_s * SECOND)
        self.now_ns = START_NS
        self.timers = []
        self.serials = count()
        self.ids = count(10)
        self.nodes = [Node(name) for name in style.nodes]
        self.sockets = {}
        self.files = defaultdict(list)
        self.synced = defaultdict(int)
        self.rows, self.truth, self.faults, self.fault_rows, self.operations = [], [], [], [], []
        self.lines = defaultdict(list)
        self.stall_share = 0 if is_real_time else rng.choice((0, 0.01, 0.05))
        self.crash_share = rng.choice((0, 0.03, 0.1))
        self.crashes_after = rng.choice(CRASH_POINTS)
        self.crash_delay_ns = rng.choice((0, 0, self.unit_ns, 10 * self.unit_ns))
        self.kills_printers = style.printer == "relay process" and rng.random() < 0.3
        for node in self.nodes:
            self.boot(node)
        self.end_ns = START_NS + round(style.duration_s * SECOND * rng.choice((0.1, 1, 1, 1)))
        while self.timers and self.timers[0][0] < self.end_ns:
            time_ns, _, action, arguments = heapq.heappop(self.timers)
            self.now_ns = max(self.now_ns, time_ns)
            action(*arguments)
        self.now_ns = max(self.now_ns, self.end_ns)
        for process in [process for node in self.nodes for process in node.processes]:
            self.end(process)

    def after(self, delay_ns, action, *arguments):
        heapq.heappush(self.timers, (self.now_ns + round(delay_ns), next(self.serials), action, arguments))

    def note(self, process, tid, act):
        self.rows.append((self.now_ns, self.nodes.index(process.node), process.pid, tid, act))
        if tid and act not in WAITS:
            process.is_active = process.node.is_active = True

    def record(self, thread, act):
        self.note(thread.process, thread.tid, act)

    # -- threads

    def boot(self, node):
        node.incarnation += 1
        node.pipe = Channel(act=Act.RECEIVE)
        self.lines[node.name, node.incarnation] = []
        self.start_process(node, main_of(node.name, self.style))

    def start_process(self, node, calls):
        node.processes.append(Process(node, next(self.ids)))
        self.start_thread(node.processes[-1], calls)

    def start_thread(self, process, calls):
        process.threads.append(Thread(process, next(self.ids), calls))
        self.resume(process.threads[-1], None)

    def resume(self, thread, result, delay_ns=0):
        thread.is_idle = False
        thread.turn += 1
        if self.rng.random() < self.stall_share:
            delay_ns += self.unit_ns * self.rng.uniform(0, 8)
            stall = {"event": "stall", "agent": thread.process.node.name, "duration_ns": delay_ns}
            self.truth.append({"time_ns": self.now_ns - START_NS, **stall})
        self.after(delay_ns + self.rng.choice((0, 5 * CALL_NS)), self.step, thread, result)

    def step(self, thread, result):
        process = thread.process
        if thread not in process.threads:
            return
        try:
            call, *arguments = thread.calls.send(result)
            while call == "truth":
                self.truth.append({"time_ns": self.now_ns - START_NS, **arguments[0]})
                call, *arguments = thread.calls.send(None)
        except StopIteration:
            process.threads.remove(thread)
            self.note_rests(process)
            return
        result = getattr(self, call)(thread, *arguments)
        self.now_ns += CALL_NS
        if result is not BLOCKED:
            self.resume(thread, result)
        if call in self.crashes_after and self.rng.random() < self.crash_share:
            self.after(self.crash_delay_ns * self.rng.random() - CALL_NS, self.crash, process.node)

    def wait(self, thread, act, timeout_s=None):
        thread.is_idle = True
        self.record(thread, act)
        self.note_rests(thread.process)
        if timeout_s is not None:
            self.after(timeout_s * SECOND, self.time_out, thread, thread.turn)
        return BLOCKED

    def time_out(self, thread, turn):
        if thread.turn == turn:
            thread.process.socket.waiters = deque(one for one in thread.process.socket.waiters if one is not thread)
            self.resume(thread, None)

    def note_rests(self, process):
        node = process.node
        if process.is_active and all(thread.is_idle for thread in process.threads):
            process.is_active = False
            self.note(process, 0, Act.REST)
        if node.is_active and all(thread.is_idle for one in node.processes for thread in one.threads):
            node.is_active = False
            self.note(process, 0, Act.NODE_REST)

    def take(self, thread, channel, timeout_s=None):
        if not channel.items:
            channel.waiters.append(thread)
            return self.wait(thread, Act.WAIT if timeout_s is None else Act.TIMED_WAIT, timeout_s)
        if channel.act:
            self.record(thread, channel.act)
        return channel.items.popleft()

    def give(self, channel, item):
        """Returns whether it has woken a thread."""
        channel.items.append(item)
        if not channel.waiters:
            return False
        thread = channel.waiters.popleft()
        if thread in thread.process.threads:
            self.resume(thread, self.take(thread, channel))
        return True

    # -- the program's calls

    def spawn(self, thread, calls):
        self.start_thread(thread.process, calls)

    def fork(self, thread, calls):
        self.start_process(thread.process.node, calls)

    def sleep(self, thread, seconds):
        return self.wait(thread, Act.SLEEP, seconds)

    def lock(self, thread):
        return self.take(thread, thread.process.mutex)

    def unlock(self, thread):
        if self.give(thread.process.mutex, None):
            self.record(thread, Act.WAKE)

    def listen(self, thread, name):
        self.sockets[name] = thread.process.socket

    def receive(self, thread, timeout_s):
        return self.take(thread, thread.process.socket, timeout_s)

    def poll(self, thread):
        return self.receive(thread, None) if thread.process.socket.items else None

    def wake(self, thread, message):
        self.record(thread, Act.PASS)
        self.give(thread.process.socket, message)

    def now(self, _thread):
        return self.now_ns / SECOND

    def send(self, thread, peer, message):
        self.record(thread, Act.SEND)
        if peer != "nobody" and self.rng.random() > 0.05:
            units = self.rng.choice((0.5, 1, 1, 1, 1, 12)) * self.rng.uniform(0.2, 1)
            self.after(units * self.unit_ns, lambda: self.give(self.sockets.get(peer, Channel()), message))

    def put(self, thread, channel, item):
        if channel == "pipe":
            self.record(thread, Act.PASS)
            self.give(thread.process.node.pipe, item)
        elif self.give(thread.process.queues[channel], item):
            self.record(thread, Act.WAKE)

    def get(self, thread, channel):
        return self.take(thread, thread.process.node.pipe if channel == "pipe" else thread.process.queues[channel])

    def load(self, _thread, name):
        self.synced[name] = len(self.files[name])
        return list(self.files[name])

    def store(self, thread, name, records):
        self.record(thread, Act.STORE)
        self.operations.append(FileOperation(self.now_ns, thread.process.node.name, "write", (name,)))
        self.files[name] += records

    def store_durably(self, thread, name, records):
        self.store(thread, name, records)
        return self.sync(thread, name)

    def sync(self, thread, name):
        written = len(self.files[name])

        def finish():
            if thread in thread.process.threads:
                self.synced[name] = max(self.synced[name], written)
                self.operations.append(FileOperation(self.now_ns, thread.process.node.name, "sync", (name,)))
                self.resume(thread, None)

        self.record(thread, Act.SYNC)
        duration_ns = min(self.unit_ns / 2, 5e6)
        if self.style.handling != ONE_BY_ONE:  # long enough for several requests to overlap
            duration_ns = self.unit_ns * self.rng.uniform(0.1, 1.5)
        self.after(duration_ns, finish)
        return BLOCKED

    def print(self, thread, text):
        self.record(thread, Act.PRINT)
        node = thread.process.node
        self.lines[node.name, node.incarnation] += [(self.now_ns, thread.process.pid, one) for one in text.splitlines()]

    # -- faults

    def end(self, process):
        self.note(process, 0, Act.CRASH)
        process.threads.clear()
        process.node.processes.remove(process)

    def crash(self, node):
        if self.kills_printers and len(node.processes) == 2:
            self.note_fault("kill", node, self.end_ns - self.now_ns, {HIT: {node.name: {"pid": node.processes[1].pid}}})
            self.end(node.processes[1])
        elif node.processes and node.name not in PROPOSERS:
            kind = self.rng.choice(("kill", "power"))
            down_ns = round(self.unit_ns * self.rng.choice((0.1, 1, 5)))
            self.note_fault(kind, node, down_ns, {})
            for process in list(node.processes):
                self.end(process)
            for name in ACCEPTORS:
                if kind == "power" and name.startswith(node.name):
                    del self.files[name][self.synced[name] :]
            self.after(down_ns, self.boot, node)

    def note_fault(self, kind, node, duration_ns, evidence):
        self.truth.append({"time_ns": self.now_ns - START_NS, "event": "crash", "agent": node.name})
        for edge, time_ns in (("begin", self.now_ns), ("end", min(self.end_ns, self.now_ns + duration_ns))):
            self.fault_rows.append(FaultEvent(time_ns, edge, len(self.faults), kind, (node.name,), evidence))
        self.faults.append(Fault(kind, at_ns=0))

    # -- the record

    def case(self, directory):
        for folder in ("logs", "trace"):
            (directory / folder).mkdir(parents=True)
        for (node, incarnation), lines in self.lines.items():
            text = "".join(f"{(time_ns - START_NS) / SECOND:12.6f} {line}\n" for time_ns, _, line in lines)
            (directory / "logs" / f"{node}.{incarnation}.log").write_text(text)
            if not self.is_real_time:
                pids = "".join(f"{position} {pid}\n" for position, (_, pid, _) in enumerate(lines))
                (directory / "trace" / f"{node}.{incarnation}.pids").write_text(pids)
        if not self.is_real_time:
            (directory / activity.FILE).write_bytes(b"".join(activity.ROW.pack(*row) for row in self.rows))
            write_file_operations(directory, self.operations)
        roles = {node: node[0] for node in self.style.nodes}
        declared = Declaration(
            roles, acceptors=len(ACCEPTORS), is_real_time=self.is_real_time, restarts=("a",), **PATTERNS
        )
        notes = [
            FaultEvent(START_NS, "note", -1, "consensus", (), msgspec.to_builtins(declared)),
            FaultEvent(START_NS, "note", -1, "load", (), {"began_ns": START_NS}),
            FaultEvent(self.now_ns, "note", -1, "network", (), {}),
        ]
        write_rows(directory, [], sorted(notes + self.fault_rows, key=lambda row: row.time_ns), {})
        plan = Plan(cluster=Cluster("system"), system=SystemUsed("p.py", plugin="consensus"), faults=tuple(self.faults))
        return Case(RecordedRun(directory), plan)
