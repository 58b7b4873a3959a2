"""One run in which the gate measures a build."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from harness.backends.lines.coverage import Coverage
from harness.errors import HarnessFault
from harness.failures.reproducing.backend_choice import deterministic_backend
from harness.record.results import Results, Verdict
from harness.regression.provenance import checking
from harness.regression.result import Failover
from harness.regression.system.bench import Bench
from harness.regression.system.evidence import keep_run
from harness.regression.system.scope.aspects import Seen
from harness.regression.system.service import Amounts
from harness.runs.execute import execute
from harness.temporary import TemporaryDirectory
from nemesis.plan import Plan


class CostRun(NamedTuple):
    sample: Amounts
    """Empty if the run could not be measured; ``sentence`` then says why."""
    sentence: str = ""
    rule: str = ""
    directory: str = ""
    """The kept run, if it broke a rule."""
    coverage: Coverage = Coverage()
    opened: Mapping[str, str] = {}
    """Path -> hash of the files that it used."""
    failover: Failover | None = None
    after_kill: Failover | None = None
    """The same failover, but with the node killed."""
    seen: Seen = Seen()


@contextmanager
def recorded(bench: Bench, plan: Plan, scenario: str) -> Iterator[tuple[Path, Results]]:
    """The run's directory exists only in the block. Raises UserError or HarnessFault."""
    with TemporaryDirectory() as scratch:
        with checking(bench.provenance, plan):
            done = execute(plan, scratch, backend=deterministic_backend(plan), report=False)
            if done.results.interrupted:
                raise KeyboardInterrupt
            if done.results.verdict is Verdict.ERROR:
                raise HarnessFault(f"scenario {scenario!r}: {done.results.sentence}")
        yield done.directory, done.results


def failed_run(plan: Plan, directory: Path, results: Results, store: Path | None) -> CostRun:
    """The run is kept in ``store``."""
    first = results.violations[0]
    return CostRun({}, first.sentence, first.rule, keep_run(plan, directory, store) if store else "")
