import sys
from pathlib import Path

from harness import Consensus


class QueuePaxos(Consensus):
    nodes = 1  # one program starts all agents
    acceptors = 3
    learned = r"(?P<agent>\w+) learned (?P<instance>\d+) (?P<value>.*)"
    promised = r"(?P<agent>\w+) promised (?P<ballot>\d+)"
    accepted = r"(?P<agent>\w+) accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>.*)"
    log_events = {"elected": r"(?P<agent>\w+) leads in ballot (?P<ballot>\d+)"}
    no_op = "no-op"

    def command(self, node, cluster):
        return [sys.executable, Path(__file__).with_name("queue_agents.py")]

    def submit_line(self, value, node, cluster):
        return value
