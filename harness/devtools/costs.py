"""Measures the unit costs for ``plan.costs``.

The Paxos simulator charges them for messages, commands, snapshots and syncs.

A one-node cluster gets several loads that each vary one thing: the number of messages, their size, whether commands are
executed and logged, and whether snapshots are taken. The unit costs are fitted to the node's processor time. Syncs are
timed with a small and a large write. Link rates are not measured, because they depend on the network.
"""

import mmap
import os
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import msgspec
import numpy as np

from harness.backends.probe.abilities import require_linux
from harness.errors import HarnessFault
from harness.host import procfs
from harness.host.children import die_with_parent
from harness.paxos.backends.processes.agent_process import make_agent_process
from harness.paxos.backends.processes.panel import PANEL_BYTES
from harness.record.rows import CLIENT_SERIAL_BITS, AgentEvent, read_rows
from nemesis.plan import Cluster, Costs, Limits, Plan
from paxos_impl.ipc.frames import encode_frames
from paxos_impl.ipc.seq_queue import SeqQueue
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, NOT_LEADER, AnyMessage, Command, LocalRead, Reply, Request
from paxos_impl.process.mailbox import decode_frame, is_control

CLIENT = FIRST_CLIENT_ADDRESS << CLIENT_SERIAL_BITS | 1
IN_FLIGHT = 32
TIMEOUT_S = 30.0
SMALL_BYTES = 16
LARGE_BYTES = 16_000
KEYS = 100
MANY_KEYS = 2_000
MANY_BYTES = 100
"""Number of keys and bytes per value for the snapshot load.

The node can encode a state of this size in a single step.
"""
_FRAME_HEADER_BYTES = 12
SNAPSHOT_SLOTS = 20
SYNC_BYTES = (4096, 16 << 20)
SYNCS = 9
COST_FIELDS = ("message_ns", "coding_ns_per_kb", "command_ns", "log_ns_per_kb", "state_ns_per_kb")


class Load(msgspec.Struct, frozen=True):
    """The work that the node did for one load, and the processor time that it took."""

    name: str
    messages: int
    coded_kb: float
    commands: int
    logged_kb: float
    state_kb: float
    cpu_ns: int

    @property
    def units(self) -> tuple[float, ...]:
        """The amounts of work, in the order of ``COST_FIELDS``."""
        return self.messages, self.coded_kb, self.commands, self.logged_kb, self.state_kb


class _Node:
    """Sends requests to a one-node cluster, and reads the node's CPU time and disk usage."""

    def __init__(self, pid: int | None, queue: SeqQueue, directory: Path) -> None:
        self.pid = pid
        self.queue = queue
        self.data = directory / "data" / "r0"
        self.trace = directory / "trace" / "r0.1.rows"
        self.seq = 0
        self.messages = 0
        self.bytes = 0
        self.session = self._open_session()

    def _open_session(self) -> Any:
        """Retry until the node has elected itself."""
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            (reply,) = self.request([Request(Command(CLIENT, seq=0, session=0, f="open", key=""))])
            assert isinstance(reply, Reply)
            if reply.status != NOT_LEADER:
                return reply.result
            if time.monotonic() > deadline:
                raise HarnessFault(f"the measured node did not become leader within {TIMEOUT_S:g} s")
            time.sleep(0.02)

    def request(self, requests: list[AnyMessage], max_in_flight: int = IN_FLIGHT) -> list[AnyMessage]:
        """Send each request in its own frame, and return the answers."""
        answers: list[AnyMessage] = []
        waiting = iter(requests)
        in_flight = 0
        while len(answers) < len(requests):
            while in_flight < max_in_flight and (request := next(waiting, None)) is not None:
                (frame,) = encode_frames(FIRST_CLIENT_ADDRESS, incarnation=1, targets=(0,), messages=(request,))
                self.queue.put(frame, timeout=TIMEOUT_S)
                self._count(frame, messages=1)
                in_flight += 1
            frame = self.queue.get(timeout=TIMEOUT_S)
            if is_control(frame[_FRAME_HEADER_BYTES:]):
                continue  # a report to the supervisor
            _, _, messages = decode_frame(frame)
            self._count(frame, len(messages))
            answers += messages
            in_flight -= len(messages)
        return answers

    def _count(self, frame: bytes, messages: int) -> None:
        self.messages += messages
        self.bytes += len(frame)

    def writes(self, count: int, size: int, keys: int = KEYS) -> list[AnyMessage]:
        first = self.seq + 1
        self.seq += count
        value = "x" * size
        return [
            Request(Command(CLIENT, seq, self.session, f="write", key=f"key{seq % keys}", value=value))
            for seq in range(first, first + count)
        ]

    def cpu_ns(self) -> int:
        assert self.pid is not None
        ran_ns, _ = procfs.scheduled_ns(self.pid)
        return ran_ns

    def snapshots(self) -> int:
        rows, _ = read_rows(self.trace, AgentEvent)
        return sum(row.kind == "snapshot" for row in rows)

    def stored_bytes(self) -> int:
        """The size of the node's files, without the zeros that pad the log."""
        return sum(len(path.read_bytes().rstrip(b"\0")) for path in self.data.iterdir() if path.is_file())


@contextmanager
def _start_node(snapshot_every: int) -> Iterator[_Node]:
    plan = Plan(cluster=Cluster(nodes=1), limits=Limits(snapshot_every=snapshot_every))
    with tempfile.TemporaryDirectory(prefix="torture-costs-") as name:
        directory = Path(name)
        for part in ("decided", "trace", "data/r0"):
            (directory / part).mkdir(parents=True)
        near, far = SeqQueue.pair()
        memory = memoryview(mmap.mmap(-1, PANEL_BYTES))
        parent = os.getpid()

        def enter() -> None:
            die_with_parent(parent)
            near.close()

        child = make_agent_process(plan, directory, directory / "data", far, memory, 0, incarnation=1, enter=enter)
        child.start()
        far.close()
        try:
            yield _Node(child.pid, near, directory)
        except EOFError:
            raise HarnessFault("the measured node exited; see its output above") from None
        finally:
            near.close()
            child.join()


def _measure_load(node: _Node, name: str, requests: list[AnyMessage], in_flight: int = IN_FLIGHT) -> Load:
    messages_before = node.messages
    bytes_before = node.bytes
    stored = node.stored_bytes()
    snapshots_before = node.snapshots()
    cpu_ns = node.cpu_ns()
    node.request(requests, in_flight)
    spent_ns = node.cpu_ns() - cpu_ns
    snapshots = node.snapshots() - snapshots_before
    # A snapshot encodes the state twice, for its checksum and for the disk, and is also logged.
    logged = snapshots * stored if snapshots else node.stored_bytes() - stored
    return Load(
        name=name,
        messages=node.messages - messages_before,
        coded_kb=(node.bytes - bytes_before) / 1000,
        commands=sum(isinstance(request, Request) for request in requests),
        logged_kb=logged / 1000,
        state_kb=2 * snapshots * stored / 1000,
        cpu_ns=spent_ns,
    )


def _reads(count: int) -> list[AnyMessage]:
    return [LocalRead(CLIENT, seq, "key1", at_least=0) for seq in range(1, count + 1)]


def measure_loads() -> list[Load]:
    loads = []
    with _start_node(snapshot_every=0) as node:
        node.request(node.writes(KEYS, SMALL_BYTES))
        loads.append(_measure_load(node, "small reads", _reads(3000)))
        loads.append(_measure_load(node, "small writes", node.writes(3000, SMALL_BYTES)))
        loads.append(_measure_load(node, "large writes", node.writes(600, LARGE_BYTES)))
        loads.append(_measure_load(node, "large reads", _reads(1500)))
    with _start_node(SNAPSHOT_SLOTS) as node:
        node.request(node.writes(MANY_KEYS, MANY_BYTES, MANY_KEYS))
        loads.append(_measure_snapshots(node))
    return loads


def _measure_snapshots(node: _Node) -> Load:
    """A node takes a snapshot in pieces, with pauses, so on a busy machine a short load may end before one does."""
    for intervals in (4, 16, 64):
        load = _measure_load(node, "snapshots", node.writes(intervals * SNAPSHOT_SLOTS, SMALL_BYTES), in_flight=1)
        if load.state_kb:
            return load
    raise HarnessFault("the node took no snapshot, so their cost cannot be measured; try again on an idle machine")


def fit(loads: Sequence[Load]) -> dict[str, int]:
    """The non-negative unit costs that best fit the loads, by relative error.

    Each load is an equation, units · prices / time = 1. While least squares gives a negative price, the lowest is
    fixed at zero and the others are fitted again.
    """
    scaled = np.array([np.divide(load.units, load.cpu_ns) for load in loads])
    used = list(range(len(COST_FIELDS)))
    while True:
        prices = np.linalg.lstsq(scaled[:, used], np.ones(len(loads)), rcond=None)[0]
        if prices.min() >= 0:
            break
        del used[int(prices.argmin())]
    costs = dict.fromkeys(COST_FIELDS, 0)
    costs.update((COST_FIELDS[index], round(float(price))) for index, price in zip(used, prices, strict=True))
    return costs


def sync_ns_per_kb(directory: Path) -> int:
    """The time that each 1000 bytes add to a sync in that directory."""
    small, large = SYNC_BYTES
    small_ns = _median_sync_ns(directory, small)
    large_ns = _median_sync_ns(directory, large)
    return max(0, round((large_ns - small_ns) * 1000 / (large - small)))


def _median_sync_ns(directory: Path, size: int) -> float:
    times_ns = []
    for _ in range(SYNCS):
        with tempfile.TemporaryFile(dir=directory) as file:
            file.write(os.urandom(size))
            file.flush()
            began_ns = time.monotonic_ns()
            os.fdatasync(file.fileno())
            times_ns.append(time.monotonic_ns() - began_ns)
    return statistics.median(times_ns)


class Measured(msgspec.Struct, frozen=True):
    costs: Costs
    loads: list[Load]

    def explained(self, load: Load) -> float:
        """A load's predicted time, as a share of its measured time."""
        return float(np.dot(load.units, [getattr(self.costs, name) for name in COST_FIELDS]) / load.cpu_ns)


def measure(directory: Path, rounds: int, progress: Callable[[int], None] = lambda _: None) -> Measured:
    """Measure this machine and the disk of ``directory``. Linux only."""
    require_linux()
    loads: list[Load] = []
    for number in range(rounds):
        progress(number)
        loads += measure_loads()
    progress(rounds)
    return Measured(Costs(**fit(loads), sync_ns_per_kb=sync_ns_per_kb(directory)), loads)
