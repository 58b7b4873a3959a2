"""The system of ``printer.py``, with the patterns of the manual."""

import sys
from pathlib import Path

from harness import Consensus
from harness.systems.nodes import Cluster, Node


class Printing(Consensus):
    nodes = 1
    acceptors = 3
    processor_s = 600  # it prints everything in one instant
    learned = r"(?P<agent>\w+) learned (?P<instance>\d+) (?P<value>.*)"
    promised = r"(?P<agent>\w+) promised (?P<instance>\d+) (?P<ballot>\d+)"
    accepted = r"(?P<agent>\w+) accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>.*)"

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        return [sys.executable, str(Path(__file__).with_name("printer.py")), str(node.number)]
