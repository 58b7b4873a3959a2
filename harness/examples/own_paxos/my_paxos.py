import json
import socket
import sys
from pathlib import Path

from harness import Consensus


class MyPaxos(Consensus):
    roles = {"acceptor": 3, "learner": 2, "proposer": 2}
    client_roles = ("proposer",)
    restarts = ("acceptor",)  # the others stay down when they are killed
    learned = r"learned (?P<instance>\d+) (?P<value>.*)"

    def command(self, node, cluster):
        return [sys.executable, Path(__file__).with_name("agents.py"), node.role, node.ordinal]

    def submit(self, value, node, cluster):
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.sendto(json.dumps({"kind": "submit", "value": value}).encode(), ("127.0.0.1", 6000 + node.ordinal))
