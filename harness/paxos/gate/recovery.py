"""Compares recovery time and latency under faults, on as many of the stored plans as the decision needs."""

from collections.abc import Sequence

from msgspec.structs import replace

from harness.paxos.gate.figures import figures_from
from harness.paxos.gate.session import Session
from harness.paxos.meters.requests import Check, Checked, Failed
from harness.regression.decision import compare_virtual, with_noise_marked
from harness.regression.gate import BASELINE, PLANS, SALT_SEED_STEP, hash_of_plans, read_baseline
from harness.regression.result import Comparison, Finding
from harness.runs.record.figures import Figures, pooled
from nemesis.plan import decode_plan
from reports.wording import count

ROUNDS = (40, 120, 240)
"""The numbers of plans after which the gate decides whether it needs more."""
MIN_PLANS = 12
_STRIDE = 6
"""The file is sorted by strategy. Every sixth plan makes a sample of all."""

Outcomes = list[tuple[Check, Checked | Failed]]


class RecoveryStage:
    """Without a base, it compares with the stored baseline. For ``is_confined``, see ``Scope``."""

    def __init__(self, session: Session, is_confined: bool) -> None:
        self._is_confined = is_confined
        self._unaffected = 0
        self._session = session
        self._plans = PLANS.read_bytes().splitlines()
        self._baseline = None if session.base else read_baseline(BASELINE)
        self._base: dict[int, Figures] = {}
        self._head: dict[int, Figures] = {}
        self.comparison: Comparison | None = None
        self.first_round: Comparison | None = None
        """The comparison on the plans that every whole gate runs. Its values can be followed over commits."""
        self.unknown: list[str] = []

    def run(self, until: float) -> None:
        """Run plans until that share of the budget is spent, or longer if a metric looks worse. Raises Violated."""
        if self._baseline is not None and self._baseline.plans_hash != hash_of_plans(PLANS):
            self.unknown.append(f"{BASELINE} was measured with other plans; renew it with `make baseline`")
            return
        order = sorted(range(len(self._plans)), key=lambda index: index % _STRIDE)
        self._measure(order[: ROUNDS[0]], until, at_least=MIN_PLANS)
        if len(self._head) == ROUNDS[0]:
            self.first_round = self.comparison
        tried = len(self._head)
        for plans in ROUNDS:
            findings = self.comparison.findings if self.comparison else ()
            if any(finding.decision == "worse" for finding in findings):
                break
            is_suspicious = any(map(_looks_worse, findings))
            if not is_suspicious and not any(finding.decision == "unknown" for finding in findings):
                break
            self._measure(order[tried:plans], until, at_least=plans if is_suspicious else 0)
            tried = len(self._head)
        if self._unaffected:
            some = f"{self._unaffected} of {count(len(self._head), 'stored plan')}"
            self._session.notes.append(f"{some} entered no changed function, and so were not run on the base")
        if self.comparison is not None and len(self._head) < len(self._plans):
            self.comparison = replace(self.comparison, findings=tuple(map(with_noise_marked, self.comparison.findings)))

    def _measure(self, indexes: Sequence[int], until: float, at_least: int) -> None:
        session = self._session
        waiting = [index for index in indexes if index not in self._head]
        for index, (base, head) in session.each(
            self._run, session.until(until, waiting, at_least), "measuring recovery"
        ):
            for request, outcome in head:
                session.count_run(f"stored plan {index + 1}", request, outcome)
            self._unaffected += base is head
            before = self._baseline.figures[index] if self._baseline else _figures(base)
            after = _figures(head, with_unstarted=all(map(_notes_unstarted, base)))
            if before is not None and after is not None:
                self._base[index] = before
                self._head[index] = after
        if measured := sorted(self._head):
            self.comparison = compare_virtual(
                [self._base[one] for one in measured], [self._head[one] for one in measured]
            )

    def _run(self, index: int) -> tuple[Outcomes, Outcomes]:
        salts = self._baseline.salts if self._baseline else 1
        request = Check(plan=self._plans[index], observe=True, as_released=True)
        requests = [replace(request, salt=salt * SALT_SEED_STEP) for salt in range(salts)]
        answers = [self._session.probed.ask(one) for one in requests]
        head: Outcomes = [(one, answer.value) for one, answer in zip(requests, answers, strict=True)]
        base = self._session.base
        if base is None:
            return [], head
        if self._is_confined and not any(answer.executed for answer in answers):
            return head, head
        return [(one, base.ask(one).value) for one in requests], head


def _notes_unstarted(run: tuple[Check, Checked | Failed]) -> bool:
    """If the base is too old to count the operations that never began, the head must not count them either."""
    _, outcome = run
    return isinstance(outcome, Checked) and outcome.observed is not None and outcome.observed.unstarted is not None


def _figures(outcomes: Outcomes, *, with_unstarted: bool = True) -> Figures | None:
    """None if a run did not end."""
    figures = []
    for request, outcome in outcomes:
        if isinstance(outcome, Failed) or outcome.observed is None:
            return None
        observed = outcome.observed if with_unstarted else replace(outcome.observed, unstarted=None)
        figures.append(figures_from(decode_plan(request.plan), observed))
    return pooled(figures)


def _looks_worse(finding: Finding) -> bool:
    return finding.interval is not None and finding.interval.ratio > 1 + finding.interval.floor
