"""Describes the Multi-Paxos in this folder to the harness."""

import json
import socket
import sys
from pathlib import Path

from harness import Consensus


class MultiPaxos(Consensus):
    nodes = 3
    restarts = True
    learned = r"learned (?P<instance>\d+) (?P<value>\S+)"
    promised = r"promised (?P<ballot>\d+)"
    accepted = r"accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>\S+)"
    agreement = {"state": r"learned (?P<key>\d+) \S+ state (?P<value>\d+)"}
    no_op = r"NOOP"
    skips_instances = True

    def command(self, node, cluster):
        addresses = [peer.address for peer in cluster.nodes]
        return [sys.executable, "-S", Path(__file__).with_name("paxos_host.py"), node.ordinal, *addresses]

    def submit(self, value, node, cluster):
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.sendto(json.dumps([0, value]).encode(), (node.address, 7000))
