"""The PyPI package ``paxos`` 0.1, a demonstration of Paxos in Python. It keeps nothing on disk.

The package normally runs its agents as processes of one program that talk through queues. Here each node runs the
package's unmodified proposer, acceptor and learner, and ``Mailbox`` carries their messages between nodes. Each Paxos
instance decides one value: a compare-and-set from None proposes a value and returns the decided one.

Run as a script, this file is a node's server, and does not import the harness. Imported, it describes the system.
A client sends the JSON line [instance, value] to propose a value, and [instance, null] to read.
"""

from __future__ import annotations

import json
import os
import pickle
import queue
import socket
import socketserver
import sys
import threading
import time
from contextlib import suppress
from typing import Any

PORT = 7000
PEERS = 7001
PATIENCE_S = 3.0
AGAIN_S = 0.4
"""An undecided proposal is repeated after this time."""
PACKET_BYTES = 1 << 16


class Mailbox:
    """The transport of the package's agents.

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
    """The package's logger, which collects the values that this node has learned."""

    def __init__(self) -> None:
        self.values: dict[int, Any] = {}
        self.changed = threading.Condition()

    def log_result(self, pid: int, instance: int, value: Any) -> None:
        with self.changed:
            self.values[instance] = value
            self.changed.notify_all()

    def answer_to_read(self, instance: int) -> dict[str, Any]:
        return {"answer": self.values[instance]} if instance in self.values else {"unknown": True}


def serve(own_address: str, *addresses: str) -> None:
    from paxos import Acceptor, Learner, Proposer, SystemConfig
    from paxos.messages import ClientRequestMsg

    nodes = len(addresses)
    own = addresses.index(own_address)
    mailbox = Mailbox(own, list(addresses))
    decided = Decided()
    roles = (Proposer, Acceptor, Learner)
    agents = [role(own + nodes * index, mailbox, decided) for index, role in enumerate(roles)]
    proposer = agents[0]

    def run_agent(agent: Any) -> None:
        agent.set_config(SystemConfig(nodes, nodes, nodes))
        while True:
            message = mailbox.inboxes[agent.pid].get()
            if isinstance(message, tuple):  # from ``propose``
                proposer.handle_client_request(*message)
            else:
                agent.handle_message(message)

    def propose(instance: int, value: str) -> Any:
        until = time.monotonic() + PATIENCE_S
        while instance not in decided.values:
            if time.monotonic() > until:
                return {"error": "nothing was decided in time"}
            mailbox.inboxes[proposer.pid].put((ClientRequestMsg(None, value), instance))
            with decided.changed:
                decided.changed.wait_for(lambda: instance in decided.values, AGAIN_S)
        return {"answer": decided.values[instance]}

    class Clients(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            for line in self.rfile:
                instance, value = json.loads(line)
                answer = decided.answer_to_read(instance) if value is None else propose(instance, value)
                self.wfile.write(json.dumps(answer).encode() + b"\n")

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = True
        daemon_threads = True

    print(f"{own_address} runs a proposer, an acceptor and a learner", flush=True)
    sys.stdout = open(os.devnull, "w")  # noqa: PTH123, SIM115 (the package prints every message)
    for agent in agents:
        threading.Thread(target=run_agent, args=(agent,), daemon=True).start()
    Server((own_address, PORT), Clients).serve_forever()


if __name__ == "__main__":
    sys.path.pop(0)  # the files in this directory would shadow installed packages
    serve(*sys.argv[1:])
else:
    from harness.systems.system import Cluster, Node, Refused, System
    from harness.systems.tcp_client import TcpClient

    class PaxosPackage(System):
        name = "paxos_package"
        about = "the PyPI package paxos 0.1: single decrees, in memory"
        isolated = True
        missing = "pip install paxos==0.1"
        packages = ("paxos",)
        operation_timeout_s = 4.0

        def command(self, node: Node, cluster: Cluster) -> list[str]:
            return [sys.executable, __file__, node.address, *(one.address for one in cluster.nodes)]

        def connect(self, node: Node, cluster: Cluster) -> Client:
            return Client(node.address)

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
