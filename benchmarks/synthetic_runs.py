"""Made-up runs of a program, for measuring a campaign's coordinator without the cost of real ones."""

import random
import time
from collections.abc import Callable
from concurrent.futures import Executor, Future
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.campaigns.tasks import RunRow, Task
from harness.failures.findings.known import Known
from harness.failures.findings.symptoms import CRASH, WRONG_DATA, Failure
from harness.failures.reproducing.runner import Attempt, Begun
from harness.programs.lines.coverage import Coverage, ProgramCoverage, pack_outline, to_bits
from harness.programs.lines.table import Function, Line, Outline
from harness.record.log_warnings import LogWarning, LogWarnings
from harness.record.results import Verdict
from nemesis.faults import Fault
from nemesis.plan import SECOND, Cluster, Plan, SystemUsed
from nemesis.plan.reproducer import Symptom
from nemesis.search_memory.memory import FRESH, OTHER, EpisodeRecord, Hits, Memory, Totals

SITES = [f"file:write {name}-{'x' * length}/*.log" for name in ("wal", "snap", "db", "meta") for length in range(50)]
CONTEXTS = [f"stimulus {letter}" for letter in "abcdefghijkl"]
KINDS = ("kill", "power", "pause", "partition", "sync_error")
SITES_PER_RUN = 20
LINES = 20_000
FAILS_ONE_IN = 50
"""Every other failure is known. The rest share one symptom, and are not shrunk."""
TEMPLATES = 2000
"""What a run has learned is one of this many samples, because making it up would cost more than the coordinator."""
SCENARIO = "1: synthetic"
PANIC = Symptom("crash/panic", CRASH, "Panic", "log not found")
LOST = Symptom("durability/lost-write", WRONG_DATA, "Lost write")
KNOWN = (Known("panic", (PANIC,), ()),)
PLAN = Plan(
    cluster=Cluster("system", 3),
    system=SystemUsed("raft_kv"),
    faults=tuple(
        Fault(KINDS[number % len(KINDS)], "agent:@leader", at_ns=number * SECOND, from_ns=0, scenario=SCENARIO)
        for number in range(20)
    ),
)


class SyntheticWorkers(Executor):
    """Answers each batch of runs at once, in the caller's thread."""

    def __init__(self) -> None:
        self.processor_s = 0.0
        """The time that making up the batches has taken."""
        self._random = random.Random(0)
        self._templates = [self._template() for _ in range(TEMPLATES)]
        lines = [Line(number // 500, number % 500 + 1, number // 20) for number in range(LINES)]
        functions = [Function(f"store.function{number}", 400) for number in range(LINES // 20)]
        outline = Outline("store", [f"file{number}.go" for number in range(LINES // 500)], functions, lines)
        reached = to_bits(range(0, LINES, 2), LINES)
        self._coverage = Coverage({"store": ProgramCoverage(pack_outline(outline), reached, reached)})

    def submit(self, function: Callable[..., Any], /, *arguments: Any, **options: Any) -> Future[Any]:
        began_s = time.process_time()
        _run_batch, tasks, *_ = arguments
        future: Future[Any] = Future()
        future.set_result([self.row(task) for task in tasks])
        self.processor_s += time.process_time() - began_s
        return future

    def row(self, task: Task) -> RunRow:
        seed = task.seed
        warning = LogWarning("lost the connection to *", "network", "lost the connection to n2", seed, "n1", SECOND)
        row = RunRow(
            strategy=task.strategy,
            seed=seed,
            rule="",
            sentence="",
            violated_ns=0,
            events=20_000,
            commands=900,
            digest=f"{seed:032x}",
            deployment="system",
            faults=len(PLAN.faults),
            cells={f"{kind} leader": 4 for kind in KINDS},
            situations=("snapshot installed", "log truncated"),
            missed=("vote refused",),
            plan=replace(PLAN, seed=seed),
            learned=self._learned(seed),
            processor_s=2.0,
            warnings=LogWarnings((warning,)),
        )
        if seed % FAILS_ONE_IN:
            return row
        symptom = PANIC if seed % (2 * FAILS_ONE_IN) else LOST
        failure = Failure(symptom, "A synthetic failure.", 30 * SECOND, 30 * SECOND)
        begun = {index: Begun(index * SECOND, ("n1",), "n1") for index in range(len(PLAN.faults))}
        attempt = Attempt(symptom.rule, failure.sentence, begun=begun, verdict=Verdict.FAIL, symptoms=(failure,))
        return replace(row, rule=attempt.rule, sentence=attempt.sentence, attempt=attempt)

    def _template(self) -> Memory:
        context = self._random.choice(CONTEXTS)
        kind = self._random.choice(KINDS)
        sites = self._random.sample(SITES, SITES_PER_RUN)
        return Memory(
            episodes=1,
            observed={context: 1},
            sites={context: {site: {OTHER: Hits(2, 9)} for site in sites}},
            strikes={sites[0]: {kind: 1}},
            tried={f"{kind} in {context}: {sites[0]}": 1},
            reached=dict.fromkeys(sites, 1),
            parts={FRESH: Totals(1, 100, 0.1), context: Totals(1, 100, 0.1)},
        )

    def _learned(self, seed: int) -> bytes:
        template = self._random.choice(self._templates)
        (context,) = template.observed
        kind = self._random.choice(KINDS)
        struck = tuple((kind, site) for site in self._random.sample(SITES, 2))
        record = EpisodeRecord(seed, SCENARIO, (context,), f"{context}: {kind}", struck, SECOND, 9, 9, 0, 0, 0, 0)
        learned = replace(template, records=[record])
        return msgspec.msgpack.encode({"sites": learned, "coverage": self._coverage})
