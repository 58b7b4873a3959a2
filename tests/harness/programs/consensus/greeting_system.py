"""The system file of ``greeting_agent.py``."""

import socket
import sys
from pathlib import Path

from harness import Consensus


class Greeting(Consensus):
    nodes = 2
    waived = ("catch-up", "progress")
    learned = r"learned (?P<instance>\d+) (?P<value>.*)"

    def command(self, node, cluster):
        return [sys.executable, "-S", Path(__file__).with_name("greeting_agent.py"), node.number, len(cluster.nodes)]

    def submit(self, value, node, cluster):
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.sendto(f"value {value}".encode(), ("127.0.0.1", 7000 + node.number))


class NeedsPeers(Greeting):
    needs_peers_to_start = True
