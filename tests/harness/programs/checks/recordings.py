"""Writes small run directories of a three-node system by hand. Times are seconds since the load began."""

import json
from pathlib import Path
from typing import Any

import msgspec

from harness.checkers.case import Case
from harness.checkers.verdict import assemble
from harness.record.results import CheckResult, Results, Violation, write_results
from harness.record.rows import FaultEvent, Operation, RecordedRun
from harness.record.store import write_plan, write_rows
from harness.systems.loading.declared import NOTE, declared_by
from harness.systems.loading.find import load
from nemesis.plan import Cluster, Fault, Plan, SystemUsed

ZERO_NS = 500 * 10**9
NODES = ("n1", "n2", "n3")
SYSTEM = """
from harness.checkers.checker import Checker, Inconclusive
from harness.systems.system import System
{above}
class Store(System):
    def command(self, node, cluster): ...
    def connect(self, node, cluster): ...
    {body}
"""


def ns(seconds: float) -> int:
    return ZERO_NS + round(seconds * 1e9)


class Run:
    """The faults heal at 20 s and the final reads begin at 21 s. ``body`` and ``above`` are put into the system file."""

    def __init__(self, directory: Path, body: str = "", above: str = "", model: str = "cas-register") -> None:
        self.directory = directory
        self.system = SystemUsed("store.py", text=SYSTEM.format(body=body, above=above))
        self.history: list[Operation] = []
        self.rows: list[FaultEvent] = []
        self.faults: list[Fault] = []
        self.nodes = len(NODES)
        self.timing = Plan().timing
        self.settle_ns = Plan().settle_ns
        (directory / "logs").mkdir(parents=True)
        self.note(-3, NOTE, **msgspec.to_builtins(declared_by(load(self.system))))
        self.note(-1, "workload", name="test", model=model, init=None)
        self.rows.append(FaultEvent(ns(20), "end", -1, "heal", NODES, {}))
        self.note(21, "last_questions")
        self.note(23, "last_reads", read_back=True, last_reads=dict.fromkeys(NODES, "answered"))
        self.note(24, "load", began_ns=ZERO_NS)
        self.note(24, "disks")
        self.note(24, "network")
        self.op(21.5, "n1", "read", key="unused")

    def note(self, at: float, kind: str, *nodes: str, **evidence: Any) -> None:
        self.rows.append(FaultEvent(ns(at), "note", -1, kind, nodes, evidence))

    def op(
        self, at: float, node: str, f: str, value: Any = None, result: Any = None, key: str = "k", outcome: Any = "ok"
    ) -> None:
        """It takes 10 ms."""
        process, number = len(self.history) // 2 + 1, NODES.index(node)
        answer = value if f in ("write", "append") else result
        applied = bool(result[0]) if f == "cas" else None
        self.history += [
            Operation("invoke", ns(at), process, 1, f, key, value, ns(at)),
            Operation(outcome, ns(at + 0.01), process, 1, f, key, answer, 0, number, applied),
        ]

    def fault(self, kind: str, start: float, end: float, *nodes: str) -> None:
        evidence: dict[str, Any] = {"messages": 9, "dropped": 9}
        if kind == "partition":
            evidence["groups"] = [list(nodes)]
        for edge, at in (("begin", start), ("end", end)):
            self.rows.append(FaultEvent(ns(at), edge, len(self.faults), kind, nodes, evidence))  # type: ignore[arg-type]
        self.faults.append(Fault(kind, at_ns=round(start * 1e9), duration_ns=round((end - start) * 1e9)))

    def log(self, at: float, node: str, text: str, incarnation: int = 1, end: str = "\n") -> None:
        with (self.directory / "logs" / f"{node}.{incarnation}.log").open("a") as file:
            file.write("\n".join(f"{at:9.3f} {line}" for line in text.split("\n")) + end)

    def wire(self, *rows: list[Any]) -> None:
        (self.directory / "trace").mkdir(exist_ok=True)
        (self.directory / "trace" / "wire.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))

    def case(self) -> Case:
        plan = Plan(
            cluster=Cluster(deployment="system", nodes=self.nodes),
            system=self.system,
            faults=tuple(self.faults),
            duration_ns=20 * 10**9,
            timing=self.timing,
            settle_ns=self.settle_ns,
        )
        for path in self.directory.glob("*/*.rows"):
            path.unlink()
        write_plan(self.directory, plan)
        write_rows(self.directory, self.history, self.rows, {})
        return Case(RecordedRun(self.directory), plan)

    def results(self) -> Results:
        plan = self.case().plan
        results = assemble(self.directory, plan, backend="boxes", interrupted=False, reproduce="", environment={})
        write_results(self.directory, results)
        return results

    def check(self, name: str) -> CheckResult:
        return next(check for check in self.results().checks if check.name == name)

    def rules(self, name: str) -> list[str]:
        return [violation.rule for violation in self.check(name).violations]

    def violation(self, name: str = "linearizability") -> Violation:
        return self.check(name).violations[0]
