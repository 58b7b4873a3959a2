"""Searches a user's system for a violation with the default strategy, which is told to prefer the changed functions."""

import time
from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.backends.lines.coverage import Coverage, read_coverage
from harness.backends.virtual.code_sites import known_coverage
from harness.failures.reproducing.backend_choice import deterministic_backend
from harness.failures.reproducing.causes import suspected_cause
from harness.failures.reproducing.runner import Attempt, runner_for
from harness.findings.signature import Signature
from harness.findings.symptoms import Failure
from harness.record.results import Verdict
from harness.record.search_files import read_sites
from harness.regression.builds import BuildWorkers
from harness.regression.changed_lines import Line
from harness.regression.driver import MAX_STRETCH
from harness.regression.provenance import Provenance
from harness.regression.result import Broken, LineRuns, Reach, functions_never_run
from harness.regression.system.changed_functions import Aimed, all_but, executed_lines
from harness.regression.system.evidence import keep_run
from harness.runs.scheduling import known_sites
from harness.runs.system_plan import PlanOptions, plan_for
from harness.temporary import TemporaryDirectory
from nemesis.plan import Plan
from nemesis.storm.memory import Memory


class _Run(NamedTuple):
    learned: Memory
    executed: set[Line]
    processor_s: float
    undecided: str
    """Why it has no verdict; empty if it has one."""
    broken: Broken | None
    opened: dict[str, str]


class Search:
    """``asked`` names the system as ``workers`` see it. Failures of the ``known`` findings do not count."""

    def __init__(
        self,
        workers: BuildWorkers,
        provenance: Provenance | None,
        asked: PlanOptions,
        coverage: Coverage,
        aimed: Sequence[Aimed],
        known: Sequence[Signature],
        store: Path,
        first_seed: int,
    ) -> None:
        self._first_seed = first_seed
        self._workers = workers
        self._aimed = aimed
        unwatched = all_but(coverage, aimed) if aimed else None
        self._run = partial(_search_run, provenance, asked, unwatched, aimed, known, store)
        self._memory = Memory(preferred=[one.site for one in aimed])
        self._executed = executed_lines(coverage, aimed)
        self._runs_by_line: Counter[Line] = Counter()
        self._runs_on_change = 0
        self._processor_s = 0.0
        self._real_s = 0.0
        self.runs = 0
        self.undecided: list[str] = []
        self.opened: dict[str, str] = {}
        """Path -> hash of the files that the runs have used."""

    def run(self, until_s: float, progress: Callable[[float], None]) -> Broken | None:
        """Search until each job has used so much processor time in all, or a run breaks a rule."""
        workers = self._workers
        next_seed = self._first_seed + self.runs
        began_s = time.monotonic() - self._real_s
        while True:
            self._real_s = time.monotonic() - began_s
            spent_s = max(self._processor_s / workers.jobs, self._real_s / MAX_STRETCH)
            progress(spent_s)
            while spent_s < until_s and len(workers) < workers.jobs:
                workers.submit(next_seed, self._run, self._memory, next_seed)
                next_seed += 1
            if not len(workers):
                return None
            for _, result in workers.collect():
                if broken := self._count(result()):
                    return broken

    def _count(self, run: _Run) -> Broken | None:
        self.runs += 1
        self.opened |= run.opened
        self._memory.add(run.learned)
        self._executed |= run.executed
        self._runs_by_line.update(run.executed)
        self._runs_on_change += any(line.changed for line in run.executed)
        self._processor_s += run.processor_s
        if run.undecided:
            self.undecided.append(run.undecided)
        return run.broken

    @property
    def reach(self) -> Reach:
        changed = {one.line for one in self._aimed if one.line.changed}
        functions = tuple(dict.fromkeys(line.function for line in sorted(changed)))
        missed = tuple(sorted(changed - self._executed))
        never_ran = functions_never_run(changed, self._executed)
        rarest = min(sorted(changed & self._executed), key=self._runs_by_line.__getitem__, default=None)
        least_run = None if rarest is None else LineRuns(rarest, self._runs_by_line[rarest])
        return Reach(
            self.runs,
            self._runs_on_change,
            0,
            len(changed),
            missed,
            functions,
            never_ran=never_ran,
            least_run=least_run,
        )


def _search_run(
    provenance: Provenance | None,
    asked: PlanOptions,
    unwatched: Coverage | None,
    aimed: Sequence[Aimed],
    known: Sequence[Signature],
    store: Path,
    memory: Memory,
    seed: int,
) -> _Run:
    began_s = time.process_time()
    plan = plan_for(replace(asked, seed=seed, virtual=True))
    with TemporaryDirectory() as scratch:
        with known_sites(memory), known_coverage(unwatched):
            attempt = runner_for(deterministic_backend(plan)).attempt(plan, scratch)
        if provenance is not None:  # some code is loaded only after a fault
            provenance.refuse_other_code(attempt.programs)
        plan = attempt.plan or plan
        record = Path(attempt.directory)
        learned = read_sites(record) or Memory()
        executed = executed_lines(read_coverage(record), aimed)
        broken = None
        for failure in attempt.failures:
            if not _is_known(plan, attempt, failure, known):
                broken = Broken(f"seed {seed}", failure.symptom.rule, failure.sentence, keep_run(plan, record, store))
                break
    undecided = attempt.sentence if attempt.verdict in (Verdict.ERROR, Verdict.INCONCLUSIVE) else ""
    processor_s = time.process_time() - began_s + attempt.backend_processor_s
    return _Run(learned, executed, processor_s, undecided, broken, attempt.programs)


def _is_known(plan: Plan, attempt: Attempt, failure: Failure, known: Sequence[Signature]) -> bool:
    cause = suspected_cause(plan, attempt.showing(failure.symptom) or attempt)
    return any(signature.explains(failure.symptom, cause) for signature in known)
