"""Writes the system file of ``harmed_log.py``."""

from pathlib import Path

SYSTEM = r"""
import socket, sys
from harness import Consensus, Refused

def send(node, value):
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        sock.settimeout(1)
        sock.sendto(f"value {{value}}".encode(), (node.address, 7000))
        if sock.recv(10) == b"no":
            raise Refused("not the leader")

class Client:
    def __init__(self, node):
        self.node = node

    def write(self, key, value):
        send(self.node, value)

class Log(Consensus):
    nodes = 3
    recovery_s = {recovery_s}
    excluded_faults = {excluded!r}
    learned = r"learned (?P<instance>\d+) (?P<value>.*)"
    no_op = "no-op"

    def command(self, node, cluster):
        return [sys.executable, "-S", {program!r}, {harm!r}, *(one.address for one in (node, *cluster.nodes))]

    {load}
"""
LOADS = {
    "submit": "def submit(self, value, node, cluster): send(node, value)",
    "connect": "def connect(self, node, cluster): return Client(node)",
}


def harmed_system(folder, harm, load, recovery_s, excluded=()):
    program = str(Path(__file__).with_name("harmed_log.py"))
    path = folder / "log.py"
    text = SYSTEM.format(program=program, harm=harm, load=LOADS[load], recovery_s=recovery_s, excluded=excluded)
    path.write_text(text)
    return str(path)
