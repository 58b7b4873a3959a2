"""A key-value store on a Multi-Paxos with leases, over UDP."""

import sys
from contextlib import closing
from pathlib import Path

from client import Client

from harness import Consensus


class LeasedPaxos(Consensus):
    nodes = 3
    restarts = True
    learned = r"decided (?P<instance>\d+) (?P<value>.*)"
    promised = r"promised (?P<ballot>\d+)"
    accepted = r"accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>.*)"
    skips_instances = True
    operation_timeout_s = 5

    def command(self, node, cluster):
        addresses = [one.address for one in cluster.nodes]
        return [sys.executable, Path(__file__).with_name("server.py"), node.ordinal - 1, node.folder, *addresses]

    def connect(self, node, cluster):
        return Client([one.address for one in cluster.nodes], node.ordinal - 1)

    def digest(self, node, cluster):
        with closing(Client([node.address])) as client:
            return client.call("digest")
