"""The system file of ``gossip_node.py``."""

import socket
import sys
import time
from pathlib import Path

from harness import Consensus

DELAYS_S = {"own": 0, "tell": 0, "ask": 0, "take": 0}


class Gossip(Consensus):
    nodes = 3
    restarts = True
    lossy_links = False
    waived = ("progress",)
    learned = r"learned (?P<instance>\d+) (?P<value>\d+)"

    def command(self, node, cluster):
        return [sys.executable, "-IS", Path(__file__).with_name("gossip_node.py"), node.ordinal, *DELAYS_S.values()]

    def submit(self, value, node, cluster):
        with socket.socket(type=socket.SOCK_DGRAM) as link:
            link.sendto(f"new {value} {time.time():.6f}".encode(), ("127.0.0.1", 7200 + node.ordinal))
