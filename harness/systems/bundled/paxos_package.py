"""The PyPI package ``paxos`` 0.1, a demonstration of Paxos in Python. It keeps nothing on disk.

Each agent runs in a ``multiprocessing`` process and talks through the package's own Queues. A single node runs three
agents of each role. In a cluster each node runs one of each, and ``Mailbox`` joins the nodes' Queues.

Run as a script, this file is a node's server, and does not import the harness. Imported, it describes the system.
A client sends one JSON line for each operation:

* [null, value] hands a request to the first proposer, once, as the package's own clients do.
* [instance, value] proposes a value for that instance until it is decided, and returns the decided one.
* [instance, null] reads what this node has learned.
"""

import ctypes
import io
import json
import multiprocessing.connection
import os
import pickle
import queue
import re
import socket
import socketserver
import sys
import threading
import time
from contextlib import suppress
from typing import Any, ClassVar, NamedTuple

lazy import paxos.sim
lazy from paxos.messages import ClientRequestMsg

PORT = 7000
PEERS = 7001
PATIENCE_S = 3.0
AGAIN_S = 0.4
"""An undecided proposal is repeated after this time."""
PACKET_BYTES = 1 << 16
RETRY_NS = 3_000_000_000
"""How long the agents get to make up for a loss. The package's own retries wait for 2.5 s."""
LEARNED = r"\*\*\* (?P<agent>\d+) logging result for instance (?P<key>\d+): (?P<value>.*)"
_CHECKS = "harness.programs.consensus.checkers.paxos_package"
"""A client process loads this file, and must not import the checkers."""
_LEADER = 0
_ALONE_PER_ROLE = 3
_PR_SET_NAME = 15
_MAIN_LINE = re.compile(r" started$|Client Request|logging result")


class Mailbox:
    """Carries messages between nodes, which Queues cannot do.

    The package numbers all proposers, then all acceptors, then all learners, and calls that number ``pid``. So agent
    ``pid`` lives on node ``pid % nodes``; this node is number ``own``. Each message between nodes is one UDP packet, so
    link faults lose, delay, duplicate and reorder messages.
    """

    def __init__(self, own: int, addresses: list[str]) -> None:
        self.own = own
        self.addresses = addresses
        self.inboxes: dict[int, queue.Queue[Any]] = {own + len(addresses) * role: queue.Queue() for role in range(3)}
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind((addresses[own], PEERS))
        threading.Thread(target=self._listen, daemon=True).start()

    def send(self, pid: int, message: Any) -> None:
        data = pickle.dumps((pid, message))
        node = pid % len(self.addresses)
        if node == self.own:
            self._deliver(data)
            return
        with suppress(OSError):  # the node is down
            self.socket.sendto(data, (self.addresses[node], PEERS))

    def _listen(self) -> None:
        while True:
            with suppress(OSError):
                self._deliver(self.socket.recv(PACKET_BYTES))

    def _deliver(self, data: bytes) -> None:
        pid, message = pickle.loads(data)
        self.inboxes[pid].put(message)


class Decided:
    """The values that this node has learned."""

    def __init__(self) -> None:
        self.values: dict[int, Any] = {}
        self.changed = threading.Condition()

    def log_result(self, pid: int, instance: int, value: Any) -> None:
        with self.changed:
            self.values[instance] = value
            self.changed.notify_all()

    def answer_to_read(self, instance: int) -> dict[str, Any]:
        return {"answer": self.values[instance]} if instance in self.values else {"unknown": True}


class _RemoteInbox(NamedTuple):
    """Takes the place of the Queue of an agent on another node."""

    mailbox: Mailbox
    pid: int

    def put(self, message: Any) -> None:
        self.mailbox.send(self.pid, message)


class _MainLines(io.TextIOBase):
    """The package prints every message twice. This keeps only the lines that the checks need."""

    def write(self, text: str) -> int:
        if _MAIN_LINE.search(text):
            os.write(1, f"{text.strip()}\n".encode())
        return len(text)


def _run_agent(agent: Any) -> None:
    role = "leader" if agent.pid == _LEADER else type(agent).__name__.lower()
    name = f"{role}-{agent.pid}"
    ctypes.CDLL(None).prctl(_PR_SET_NAME, name.encode())  # so that a fault can aim at child:learner-6
    agent.run()


class _Agents:
    """The processes and Queues of one node, wired as in ``paxos.sim.System``. An agent that dies is started again."""

    def __init__(self, own: int, addresses: list[str]) -> None:
        class Proposer(paxos.Proposer):  # type: ignore[misc]
            """Lets a request name its instance."""

            def handle_client_request(self, message: Any) -> None:
                super().handle_client_request(message, message.instance)

        per_role = len(addresses) if len(addresses) > 1 else _ALONE_PER_ROLE
        self._config = paxos.SystemConfig(per_role, per_role, per_role)
        self._roles = dict(self._config.process_list()) | dict.fromkeys(self._config.proposer_ids, Proposer)
        self._queues = paxos.sim.Mailbox(self._config)
        self._logger = paxos.sim.ResultLogger(self._config)
        self._network = Mailbox(own, addresses)
        self._running: dict[Any, int] = {}
        """The sentinel of each process -> the number of its agent."""
        self.decided = Decided()
        for pid in range(self._config.num_processes):
            if pid % len(addresses) == own:
                self._start(pid)
            else:
                self._queues.inbox[pid] = _RemoteInbox(self._network, pid)
        for task in (self._queues.run, self._collect_results):
            threading.Thread(target=task, daemon=True).start()

    def _start(self, pid: int) -> None:
        """The agent gets a new Queue, because a process that dies while it waits for one keeps its lock for ever."""
        context = multiprocessing.get_context("fork")
        inbox: Any = context.Queue()
        inbox.put(self._config)
        self._queues.inbox[pid] = self._network.inboxes[pid] = inbox
        agent = self._roles[pid](pid, self._queues, self._logger)
        process = context.Process(target=_run_agent, args=(agent,))
        process.start()
        self._running[process.sentinel] = pid

    def supervise(self) -> None:
        while True:
            for sentinel in multiprocessing.connection.wait(list(self._running)):
                self._start(self._running.pop(sentinel))

    def _collect_results(self) -> None:
        while True:
            self.decided.log_result(*self._logger.queue.get())

    def request(self, proposer: int, value: str, instance: int | None = None) -> None:
        message = ClientRequestMsg(None, value)
        message.instance = instance
        self._queues.send(proposer, message)


def serve(own_address: str, *addresses: str) -> None:
    print(f"{own_address} runs proposers, acceptors and learners", flush=True)
    sys.stdout = _MainLines()
    own = addresses.index(own_address)
    agents = _Agents(own, list(addresses))
    decided = agents.decided

    def submit(value: str) -> Any:
        agents.request(_LEADER, value)
        with decided.changed:
            is_learned = decided.changed.wait_for(lambda: value in decided.values.values(), AGAIN_S)
        return {"answer": value} if is_learned else {"error": "the request was not learned in time"}

    def propose(instance: int, value: str) -> Any:
        until = time.monotonic() + PATIENCE_S
        while instance not in decided.values:
            if time.monotonic() > until:
                return {"error": "nothing was decided in time"}
            agents.request(own, value, instance)
            with decided.changed:
                decided.changed.wait_for(lambda: instance in decided.values, AGAIN_S)
        return {"answer": decided.values[instance]}

    def answer(instance: int | None, value: str | None) -> Any:
        if instance is None:
            return submit(str(value))
        return decided.answer_to_read(instance) if value is None else propose(instance, value)

    class Clients(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            for line in self.rfile:
                self.wfile.write(json.dumps(answer(*json.loads(line))).encode() + b"\n")

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = True
        daemon_threads = True

    threading.Thread(target=Server((own_address, PORT), Clients).serve_forever, daemon=True).start()
    agents.supervise()


if __name__ == "__main__":
    sys.path.pop(0)  # the files in this directory would shadow installed packages
    serve(*sys.argv[1:])
else:
    from pkgutil import resolve_name

    from harness.systems.bundled.tcp_client import TcpClient
    from harness.systems.system import Cluster, Node, Refused, System

    class PaxosPackage(System):
        name = "paxos_package"
        about = "the PyPI package paxos 0.1: its own processes and Queues, in memory"
        isolated = True
        missing = "pip install paxos==0.1"
        packages = ("paxos",)
        operation_timeout_s = 4.0
        workload = "write-only"
        max_rate = 10.0
        failover_s = 0
        child_faults = ("kill", "pause", "stutter")
        agreement: ClassVar[dict[str, str]] = {"instance": LEARNED}

        @property
        def checkers(self) -> tuple[object, ...]:  # type: ignore[override]
            return (lost_requests, lagging_learners) if _sends_requests(self) else ()

        @property
        def excluded_faults(self) -> tuple[str, ...]:  # type: ignore[override]
            """A node that restarts forgets its promises. The workload ``decisions`` shows that."""
            return ("surge", "power", "kill", "terminate") if _sends_requests(self) else ("surge",)

        @property
        def quiet_s(self) -> float:  # type: ignore[override]
            return RETRY_NS / 1e9 if _sends_requests(self) else 0.0

        @property
        def final_reads_once(self) -> bool:  # type: ignore[override]
            """The checks need the whole of ``quiet_s``."""
            return _sends_requests(self)

        def command(self, node: Node, cluster: Cluster) -> list[str]:
            return [sys.executable, __file__, node.address, *(one.address for one in cluster.nodes)]

        def connect(self, node: Node, cluster: Cluster) -> RequestClient:
            if _sends_requests(self):
                return RequestClient(node.address)
            # With ``write``, a plan that names no workload would get a register.
            return Client(node.address)  # type: ignore[return-value]

        def ready(self, node: Node, cluster: Cluster) -> bool:
            self.connect(node, cluster).close()
            return True

    class Client(TcpClient):
        def __init__(self, address: str) -> None:
            super().__init__(address, PORT, 2 * PATIENCE_S)

        def read(self, key: str) -> Any:
            """Return the value that this node's learner knows to be decided."""
            answer = self._ask(key, None)
            if "unknown" in answer:
                raise Refused("not learned here")
            return answer["answer"]

        def cas(self, key: str, expected: None, new: str) -> tuple[bool, Any]:
            answer = self._ask(key, new)
            if "error" in answer:
                raise OSError(answer["error"])
            return answer["answer"] == new, answer["answer"]

        def _ask(self, key: str, value: str | None) -> Any:
            return self._exchange_json([int(key.removeprefix("i")), value])

    class RequestClient(Client):
        def write(self, key: str, value: str) -> None:
            answer = self._exchange_json([None, value])
            if "error" in answer:
                raise TimeoutError(answer["error"])

    def lost_requests(run: object) -> Any:
        """A request that a proposer has received is decided, unless that proposer dies."""
        return resolve_name(f"{_CHECKS}:lost_requests")(run)

    def lagging_learners(run: object) -> Any:
        """Every learner learns what another has learned."""
        return resolve_name(f"{_CHECKS}:lagging_learners")(run)

    def _sends_requests(system: System) -> bool:
        """A plan that names no workload means ``decisions``."""
        return system._planned_load.workload.startswith("write-only")
