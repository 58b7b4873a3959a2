"""The processes on the clients' machine: one generates the load, and one polls readiness and leadership.

The load process receives ``[command, sequence number]``. The commands are start, mark, stop, finish,
``read_back [probed]``, ``pause NODE``, ``resume NODE``, ``surge ID NODE CLIENTS RATE READS TOGETHER``, ``end_surge ID``,
``act ID ACTION NODE``, ``restarted NODE``, ``verify JSON`` and ``end_verify``.

Both processes send a report (a map) when something has changed. Each node is polled by its own thread, so that a node
that hangs delays no other. ``line`` is the queue to the harness.
"""

import queue
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec

from harness.clients.black_box import CHECK_S, BlackBoxClients, close, describe_exception
from harness.clients.context import open_system
from harness.clients.final_reads import FinalReads
from harness.clients.follower_errors import declines
from harness.clients.operator_hooks import Actions, Restarts
from harness.clients.survey import start_survey
from harness.clients.verifier import Verifier
from harness.ipc.seq_queue import SeqQueue
from harness.record.rows import Operation, RowWriter
from harness.systems.awaiting import awaited
from harness.systems.find import describe_error, file_of
from harness.systems.hooks import CLIENT_IS_WRONG, SETUP, SETUP_IS_WRONG, client_nodes, has_hook
from harness.systems.state import StateWatcher
from harness.systems.system import Cluster, Node, System, defines_leader, functions_of
from harness.workloads.catalogue import find_workload
from nemesis.draws import stream

REPORT_NS = 100_000_000
POLL_S = 0.1
LEADER_S = 0.25
"""The interval at which the leader is polled."""
NO_LEADER_S = 0.05
"""The polling interval while there is no leader, and for ``UNSETTLED_S`` after a leader change."""
PRECISION = 0.1
"""While there is no leader, the polling interval grows to this fraction of the time since the last leader change."""
UNSETTLED_S = 0.5
LAZY_S = 1.0
"""The interval if the harness polls the leader on demand.
Frequent polls would be a third of a virtual-time run's cost."""
IDLE_S = 5.0
"""The interval between reports when nothing changes. If sending one fails, the harness has exited."""
HANGS_S = 5.0
"""A client call that has not returned after this many seconds is reported as hanging."""
_encode = msgspec.msgpack.Encoder().encode


def run_load(line: SeqQueue, plan_text: bytes, cluster: Cluster, workload: str, directory: str) -> None:
    """The main function of the load process. It runs until the command ``finish``, or until the harness is gone."""
    plan, system, programs = open_system(plan_text)
    writer = RowWriter(Path(directory) / "history" / "clients.rows")
    rows: list[Operation] = []
    generator = find_workload(workload)(stream(f"{plan.seed}/workload"), "v", plan.workload.clients)
    clients = BlackBoxClients(plan, system, cluster, generator, rows.append)
    actions = Actions(system, cluster)
    verifier = Verifier(clients)
    restarts = Restarts(system, cluster)

    def start() -> None:
        clients.start()
        start_survey(clients)

    commands: dict[str, Callable[..., None]] = {
        "start": start,
        "mark": clients.mark,
        "stop": clients.stop,
        "pause": lambda node: clients.pause(int(node)),
        "resume": lambda node: clients.resume(int(node)),
        "surge": lambda key, node, count, *rates: clients.surge(key, int(node), int(count), *map(float, rates)),
        "end_surge": clients.end_surge,
        "act": lambda key, action, node: actions.begin(key, action, cluster.nodes[int(node)]),
        "restarted": restarts.begin,
        "verify": verifier.begin,
        "end_verify": verifier.end,
    }
    final_reads: FinalReads | None = None
    last_command = 0
    reported: dict[str, Any] = {}
    while True:
        with suppress(queue.Empty):
            command, last_command = msgspec.msgpack.decode(line.get(timeout=CHECK_S))
            word, *arguments = command.split()
            if word == "finish":
                break
            if word == "read_back":
                if final_reads is not None:
                    final_reads.cancel()
                final_reads = FinalReads(clients, verifier.keys if arguments else None)
            else:
                commands[word](*arguments)
        clients.poll()
        verifier.poll()
        if count := len(rows):  # a client may append meanwhile, so only what was written is removed
            _write(writer, rows[:count])
            del rows[:count]
        reads = {} if final_reads is None else {"read_back": final_reads.states(), "whole": final_reads.is_complete()}
        report = {"order": last_command, **clients.progress(), **reads, "actions": dict(actions.outcomes)}
        report["verification"] = verifier.report
        report["remarks"] = [*restarts.remarks(), *(programs.remarks() if programs else ())]
        if report != reported:
            line.put(_encode(reported := report))
    _write(writer, rows)
    writer.close()


def _write(writer: RowWriter, rows: list[Operation]) -> None:
    try:
        writer.write(rows)
    except OverflowError:
        writer.write(
            [msgspec.structs.replace(row, value=_storable(row.value), seen=_storable(row.seen)) for row in rows]
        )


def _storable(value: Any) -> Any:
    """The record holds integers of up to 64 bits.
    Larger ones become decimal strings, which the models read as numbers."""
    if isinstance(value, dict):
        return {_storable(key): _storable(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_storable(item) for item in value]
    if isinstance(value, int) and not -(2**63) <= value < 2**64:
        return str(value)
    return value


class _ReadinessPoller:
    def __init__(self, system: System, node: Node, cluster: Cluster) -> None:
        self._state = "no client has tried it yet"
        self._file = file_of(system)
        self.error = ""
        self.stopped = False
        """Set once the cluster serves clients.
        It ends the polling, which would go on forever for a node that refuses."""
        self._since_s = time.monotonic()
        """When the latest poll began."""
        self._thread = threading.Thread(target=self._poll, args=(system, node, cluster), daemon=True)
        self._thread.start()

    def state(self) -> str:
        """Return "ready", "refuses", or why the node is not ready."""
        waited_s = time.monotonic() - self._since_s
        if self._state == "ready" or self.stopped or waited_s < HANGS_S:
            return self._state
        return f"its client has been blocked for {waited_s:.0f} s{_location(self._thread, self._file)}"

    def _poll(self, system: System, node: Node, cluster: Cluster) -> None:
        while self._state != "ready" and not self.stopped:
            self._since_s = time.monotonic()
            try:
                self._state = "ready" if awaited(system.ready(node, cluster)) else "ready() says no"
            except BaseException as error:
                self.error = describe_exception(error)
                self._state = "refuses" if declines(error) else self.error
            time.sleep(POLL_S)


def _location(thread: threading.Thread, file: str) -> str:
    """Describe the function and line of ``file`` that the thread is executing;
    "" if its stack has no frame in ``file``."""
    frame = sys._current_frames().get(thread.ident or 0)
    while frame is not None:
        if frame.f_code.co_filename == file:
            return f": it waits in {frame.f_code.co_name}, {file}, line {frame.f_lineno}"
        frame = frame.f_back
    return ""


class _LeaderPoller:
    """Polls for the leader, and sets ``changed`` when it changes. Each message in ``commands`` causes a poll at once,
    and says whether to poll lazily from then on."""

    def __init__(self, system: System, cluster: Cluster, changed: threading.Event, commands: SeqQueue) -> None:
        self.names: list[str] = []
        threading.Thread(target=self._poll, args=(system, cluster, changed, commands), daemon=True).start()

    def _poll(self, system: System, cluster: Cluster, changed: threading.Event, commands: SeqQueue) -> None:
        changed_s, lazy = time.monotonic(), False
        while True:
            asked_s, before = time.monotonic(), self.names
            with suppress(Exception):
                self.names = _names(awaited(system.leader(cluster)))
            now_s = time.monotonic()
            if self.names != before:
                changed_s = now_s
                changed.set()
            unsettled = not self.names or now_s < changed_s + UNSETTLED_S
            # An expensive poll must not add much load.
            soon_s = max(NO_LEADER_S, now_s - asked_s, PRECISION * (now_s - changed_s))
            try:
                eager_s = min(soon_s, LEADER_S) if unsettled else LEADER_S
                wait_s = LAZY_S if lazy else eager_s
                lazy = msgspec.msgpack.decode(commands.get(timeout=wait_s))
                while not commands.empty():
                    lazy = msgspec.msgpack.decode(commands.get())
            except queue.Empty:
                pass
            except EOFError:
                return


def _names(answer: Any) -> list[str]:
    """Normalize the result of ``leader``: None, a node or its name, several of them, or a map from shards to them."""
    many = [answer] if answer is None or isinstance(answer, str | Node) else answer
    many = many.values() if isinstance(many, dict) else many
    return sorted({one.name if isinstance(one, Node) else str(one) for one in many if one is not None})


class _SetupCall:
    def __init__(self, system: System, cluster: Cluster) -> None:
        self.done = threading.Event()
        self._failure = f"{SETUP} has not returned"
        self._file = file_of(system)
        self._since_s = time.monotonic()
        self._thread = threading.Thread(target=self._call, args=(system, cluster), daemon=True)
        self._thread.start()

    def state(self) -> str:
        waited_s = time.monotonic() - self._since_s
        if waited_s < HANGS_S or not self._thread.is_alive():
            return self._failure
        return f"{SETUP} has not returned for {waited_s:.0f} s{_location(self._thread, self._file)}"

    def _call(self, system: System, cluster: Cluster) -> None:
        while not self.done.is_set():
            self._since_s = time.monotonic()
            try:
                awaited(system.setup(cluster))
                self.done.set()
            except (NameError, ImportError) as error:
                self._failure = f"{SETUP_IS_WRONG}: {describe_error(system, error)}"
                return
            except BaseException as error:
                self._failure = f"{SETUP} raised at {describe_error(system, error)[:600]}"
                time.sleep(POLL_S)


def run_probe(line: SeqQueue, plan_text: bytes, cluster: Cluster) -> None:
    """Report which nodes are ready, which functions a client supports and which node is leader,
    until the harness exits."""
    _, system, programs = open_system(plan_text)
    polled, stored = client_nodes(system, cluster), b""
    if has_hook(system, "setup"):
        watcher = StateWatcher(system)
        set_up = _SetupCall(system, cluster)
        while not set_up.done.wait(POLL_S):
            states = dict.fromkeys((node.name for node in polled), set_up.state())
            line.put(_encode({"nodes": states, "offered": (), "leader": None, "leaders": []}))
        stored = watcher.changes()
    nodes = {node.name: _ReadinessPoller(system, node, cluster) for node in polled}
    changed = threading.Event()
    leader = _LeaderPoller(system, cluster, changed, line) if defines_leader(system) else None
    offered: tuple[str, ...] = ()
    while True:
        changed.clear()
        states = {name: node.state() for name, node in nodes.items()}
        if programs and programs.broken:
            states = dict.fromkeys(states, f"{CLIENT_IS_WRONG}: {programs.broken}")
        elif set(states.values()) == {"refuses"}:
            states = {name: f"every node refuses its clients, with {node.error}" for name, node in nodes.items()}
        if not offered:
            offered = _offered(system, cluster, [name for name, state in states.items() if state == "ready"])
        leaders = leader.names if leader else []
        report = {"nodes": states, "offered": offered, "leader": next(iter(leaders), None), "leaders": leaders}
        try:
            line.put(_encode(report | {"state": stored}))
        except EOFError:
            return
        serves = bool(offered) and set(states.values()) <= {"ready", "refuses"}
        for node in nodes.values():
            node.stopped |= serves
        changed.wait(IDLE_S if serves else POLL_S)


def replace_node(line: SeqQueue, plan_text: bytes, cluster: Cluster, node: Node, within_s: float) -> None:
    """Call the system's ``replace`` hook until it succeeds or the time is up. Sends "" or the last error."""
    system = open_system(plan_text)[1]
    until_s = time.monotonic() + within_s
    while True:
        try:
            awaited(system.replace(node, cluster))  # type: ignore[func-returns-value]
            line.put(_encode(""))
            return
        except Exception as error:
            if time.monotonic() > until_s:
                line.put(_encode(describe_exception(error)))
                return
            time.sleep(POLL_S)


def _offered(system: System, cluster: Cluster, ready: list[str]) -> tuple[str, ...]:
    for node in cluster.nodes:
        if node.name in ready:
            with suppress(Exception):
                client = awaited(system.connect(node, cluster))
                close(client)
                return functions_of(client)
    return ()
