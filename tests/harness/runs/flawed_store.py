"""The system file of ``flawed_server.py``. The setting ``flaw`` chooses what is wrong with it."""

import json
import socket
import sys
from functools import partialmethod
from pathlib import Path

from harness import Refused, System
from harness.workloads.workload import METHODS


class Client:
    def __init__(self, address):
        self._socket = socket.create_connection((address, 7000), 1)
        self._lines = self._socket.makefile("rw")

    def ask(self, *request):
        print(json.dumps(request), file=self._lines, flush=True)
        reply = json.loads(self._lines.readline())
        if "result" not in reply:
            raise Refused(reply["refused"]) if "refused" in reply else RuntimeError(reply["error"])
        return reply["result"]

    def close(self):
        self._socket.close()


for name in METHODS:
    setattr(Client, name, partialmethod(Client.ask, name))


class Store(System):
    nodes = 1
    recovery_s = 3.0
    operation_timeout_s = 1.0
    actions = ("leave", "broken")
    removes_node = ("leave",)

    def command(self, node, cluster):
        server, flaw = Path(__file__).with_name("flawed_server.py"), self.setting("flaw")
        return [sys.executable, "-S", str(server), node.address, cluster.nodes[0].address, flaw, str(node.incarnation)]

    def connect(self, node, cluster):
        return Client(node.address)

    def leader(self, cluster):
        return "n1"

    def leave(self, node, cluster):
        """The node stops serving. The call itself is refused."""
        Client(node.address).ask("leave")

    def broken(self, node, cluster):
        raise NameError("a mistake in the system file")

    settings = {  # noqa: RUF012
        "flaw": (
            *("none", "writes-fail", "writes-hang", "cas-fails", "stuck-until-restart", "fills-up", "no-sync"),
            *("cas-never-matches", "returns-nothing", "ignores-transfers"),
            *("follower-refuses", "follower-stops-copying", "followers-decline"),
        )
    }


class WithDigest(Store):
    def digest(self, node, cluster):
        return Client(node.address).ask("digest")


class StaysReadOnly(Store):
    read_only_after = ("kill",)


class InMemory(Store):
    excluded_faults = ("power",)
