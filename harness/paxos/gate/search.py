"""Searches for a violation, in the simulator and on real processes, and notes which changed lines have run."""

from collections import Counter
from collections.abc import Sequence
from itertools import takewhile

from harness.paxos.gate.real_checks import RealChecks
from harness.paxos.gate.revision import Answer
from harness.paxos.gate.scenarios import SIMULATED
from harness.paxos.gate.session import Session
from harness.paxos.gate.sources import LIBRARY
from harness.paxos.meters.requests import Check
from harness.regression.aim import Aim, Choice
from harness.regression.changed_lines import Line
from harness.regression.result import Reach

STRATEGIES = {
    "portfolio": 12.0,
    "combined-features": 1.5,
    "large-values": 1.5,
    "reads": 1.5,
    "members": 1.5,
    "damaged-disk": 1.5,
    "checksums": 1.0,
    "multi_ops": 1.0,
    "epochs": 0.7,
    "sizes": 1.0,
    "malformed": 0.4,
    "resumed-election": 0.6,
    "long_promise": 0.6,
    "snapshot-catch-up": 0.6,
    "leader-behind-compaction": 0.4,
    "extreme-sizes": 0.6,
    "lost-replies": 0.6,
    "bad-clocks": 0.4,
    "crash-before-first-sync": 0.4,
}
"""Strategy -> its weight. The portfolio contains the others too, but has each feature in only a few of its plans."""
SCENARIOS = {f"scenario {scenario.name!r}": scenario for scenario in SIMULATED}
"""The cost scenarios are checked too: they are longer than generated plans, and have larger states."""
SCENARIO_WEIGHT = 0.02
MIN_RUNS = len(STRATEGIES)
"""However short the budget is, each strategy is tried."""
SALT_STEP = 1_000_000


class Search:
    def __init__(self, session: Session, lines: Sequence[Line], real: RealChecks | None) -> None:
        self._session = session
        self._lines = lines
        self._real = real
        self._aim = Aim(STRATEGIES | dict.fromkeys(SCENARIOS, SCENARIO_WEIGHT), lines, session.seed)
        self._changed = {index for index, line in enumerate(lines) if line.changed}
        self._runs = 0
        self._on_target = 0
        self._runs_by_line: Counter[int] = Counter()
        self._simulated: set[int] = set()

    def run(self, until: float, *, only_while_waiting: bool = False) -> None:
        """Search until that share of the budget is spent, or only while required real runs go on. Raises Violated."""
        session = self._session
        choices = session.until(until, iter(self._aim.choose, None), at_least=max(0, MIN_RUNS - self._runs))
        if only_while_waiting:
            choices = takewhile(lambda _: self._real is not None and self._real.is_busy, choices)
        for choice, answer in session.each(self._simulate, choices, "searching"):
            self._aim.record(choice, answer.executed)
            self._simulated |= answer.executed
            self._count(answer.executed)
            session.count_run(f"{choice.source}, seed {choice.seed}", _request(choice), answer.value)
            self.collect_real_runs(block=False)

    def collect_real_runs(self, *, block: bool) -> None:
        """Without ``block``, the next run on real processes begins. With it, all required ones are waited for."""
        if self._real is not None:
            for executed in self._real.collect(block=block, keep_going=self.needs_real_processes and not block):
                self._count(executed)

    @property
    def reaches_change(self) -> bool:
        """Whether the simulator has run a changed line."""
        return not self._changed.isdisjoint(self._simulated)

    @property
    def needs_real_processes(self) -> bool:
        """Whether some changed code has run on real processes, but never in the simulator."""
        if self._real is None:
            return False
        return self._real.files_changed or bool(self._changed & (self._runs_by_line.keys() - self._simulated))

    @property
    def needs_server(self) -> bool:
        """Whether the change has code that the library's TCP server may run, but the simulator has not."""
        return any(self._lines[index].path.startswith(LIBRARY) for index in self._changed - self._simulated)

    @property
    def reach(self) -> Reach:
        changed = sorted(self._changed)
        missed = tuple(self._lines[index] for index in changed if not self._runs_by_line[index])
        return Reach(
            runs=self._runs,
            runs_on_change=self._on_target,
            real_runs=self._real.passed if self._real else 0,
            lines=len(changed),
            missed=missed,
            functions=tuple(dict.fromkeys(f"{line.function} in {line.path}" for line in self._lines)),
        )

    def _simulate(self, choice: Choice) -> Answer:
        return self._session.probed.ask(_request(choice))

    def _count(self, executed: frozenset[int]) -> None:
        self._runs += 1
        self._on_target += bool(executed & self._changed)
        self._runs_by_line.update(executed)


def _request(choice: Choice) -> Check:
    salt = choice.salt * SALT_STEP
    if choice.source in SCENARIOS:
        return Check(plan=SCENARIOS[choice.source].encoded(choice.seed), salt=salt, as_released=True)
    return Check(choice.source, choice.seed, salt=salt)
