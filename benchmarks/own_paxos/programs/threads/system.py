"""Multi-Paxos with two threads in each node: correct, or with a mistake that needs a held thread."""

import json
import socket
import sys
from pathlib import Path

from harness import Consensus


class OnThreads(Consensus):
    nodes = 3
    restarts = True
    settings = {"bug": ("none", "ballot_read_late")}
    learned = r"learned (?P<instance>\d+) (?P<value>.*)"
    promised = r"promised (?P<ballot>\d+)"
    accepted = r"accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>.*)"
    no_op = r"NOOP"

    def command(self, node, cluster):
        addresses = ",".join(one.address for one in cluster.nodes)
        return [sys.executable, Path(__file__).with_name("server.py"), node.ordinal, addresses, self.setting("bug")]

    def submit(self, value, node, cluster):
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.sendto(json.dumps(["submit", None, value]).encode(), (node.address, 7000))
