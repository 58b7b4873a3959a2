"""The system of ``printer.py`` on any number of nodes. It declares only what the learners print."""

import sys
from pathlib import Path

from harness import Consensus
from harness.systems.nodes import Cluster, Node


class Learning(Consensus):
    nodes = 1
    processor_s = 600  # it prints everything in one instant
    learned = r"(?P<agent>\w+) learned (?P<instance>\d+) (?P<value>.*)"

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        return [sys.executable, str(Path(__file__).with_name("printer.py")), str(node.number)]
