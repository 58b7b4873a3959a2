"""A user's file may annotate with names that only a type checker imports."""

import harness
from harness.runs.system_plan import PlanOptions, plan_for

SYSTEM = """
from typing import TYPE_CHECKING
from harness import {base}, Specification, operation

if TYPE_CHECKING:
    from elsewhere import Amount, Client, Cluster, Node

class Counter(Specification):
    def __init__(self):
        self.total = 0

    @operation(amount=[1, 2])
    def add(self, amount: Amount) -> Amount:
        self.total += amount
        return self.total

class Mine({base}):
    workload = Counter
    learned = r"learned (?P<instance>\\d+) (?P<value>.*)"

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        return ["true"]

    def connect(self, node: Node, cluster: Cluster) -> Client:
        raise ConnectionRefusedError
"""


def test_undefined_names_in_annotations_are_accepted(tmp_path):
    for base in (harness.System, harness.Consensus):
        file = tmp_path / f"{base.__name__}_file.py"
        file.write_text(SYSTEM.format(base=base.__name__))
        assert plan_for(PlanOptions(str(file), seed=1)).system.workload.endswith("Counter")
