"""Measures recovery time and latency in the stored plans. ``harness.regression.driver`` decides in how many."""

from collections.abc import Iterator, Sequence
from itertools import takewhile

from msgspec.structs import replace

from harness.paxos.gate.figures import figures_from
from harness.paxos.gate.revision import Revision
from harness.paxos.gate.session import Session
from harness.paxos.meters.requests import Check, Checked, Failed
from harness.record.figures import Figures, pooled
from harness.regression.driver import PlanPair, RecoveryRounds
from harness.regression.gate import BASELINE, PLANS, SALT_SEED_STEP, hash_of_plans, read_baseline
from harness.text.plurals import count
from nemesis.plan import decode_plan

ROUNDS = (40, 120, 240)
"""The numbers of plans after which the gate decides whether it needs more."""
MIN_PLANS = 12
_STRIDE = 6
"""The file is sorted by strategy. Every sixth plan makes a sample of all."""

Outcomes = list[tuple[Check, Checked | Failed]]


class RecoveryStage:
    """Without a base, it compares with the stored baseline. For ``is_confined``, see ``Scope``."""

    def __init__(self, session: Session, is_confined: bool, until: float, accepted: Sequence[str] = ()) -> None:
        self._until = until
        self._is_confined = is_confined
        self._unaffected = 0
        self._session = session
        self._plans = PLANS.read_bytes().splitlines()
        self._baseline = None if session.base else read_baseline(BASELINE)
        self.rounds = RecoveryRounds(self._run_plans, accepted)
        self.unknown: list[str] = []

    def run(self) -> None:
        """Run plans until the share ``until`` of the budget is spent, or longer if a metric looks worse. Raises Violated."""
        if self._baseline is not None and self._baseline.plans_hash != hash_of_plans(PLANS):
            self.unknown.append(f"{BASELINE} was measured with other plans; renew it with `make baseline`")
            return
        order = sorted(range(len(self._plans)), key=lambda index: index % _STRIDE)
        at_least = ROUNDS[0] if self._session.is_complete else MIN_PLANS
        self.rounds.run([order[:plans] for plans in ROUNDS], at_least=at_least, eager=True, enough=len(order))
        if (missing := ROUNDS[0] - len(self.rounds.pairs)) > 0:
            self._session.skipped.append(f"{missing} of {ROUNDS[0]} plans with faults")
        if self._unaffected:
            some = f"{self._unaffected} of {count(len(self.rounds.pairs), 'stored plan')}"
            self._session.notes.append(f"{some} entered no changed function, and so were not run on the base")

    def figures(self, revision: Revision, index: int) -> Figures | None:
        """Run one plan on a third revision. None if the run did not end."""
        request = self._request(index)
        return _figures([(request, revision.ask(request).value)])

    def _request(self, index: int) -> Check:
        return Check(plan=self._plans[index], observe=True)

    def _run_plans(self, indexes: Sequence[int], at_least: int) -> Iterator[tuple[int, PlanPair]]:
        session = self._session
        wanted = session.until(self._until, indexes, at_least)
        begun = takewhile(lambda _: len(self.rounds.pairs) < MIN_PLANS or not session.is_late, wanted)
        for index, (base, head) in session.each(self._run, begun, "measuring recovery"):
            for request, outcome in head:
                session.count_run(f"stored plan {index + 1}", request, outcome)
            self._unaffected += base is head
            before = self._baseline.figures[index] if self._baseline else _figures(base)
            after = _figures(head)
            yield index, None if before is None or after is None else (before, after)

    def _run(self, index: int) -> tuple[Outcomes, Outcomes]:
        salts = self._baseline.salts if self._baseline else 1
        request = self._request(index)
        requests = [replace(request, salt=salt * SALT_SEED_STEP) for salt in range(salts)]
        answers = [self._session.probed.ask(one) for one in requests]
        self._session.executed.update([index for answer in answers for index in answer.executed])
        head: Outcomes = [(one, answer.value) for one, answer in zip(requests, answers, strict=True)]
        base = self._session.base
        if base is None:
            return [], head
        if self._is_confined and not any(answer.executed for answer in answers):
            return head, head
        return [(one, base.ask(one).value) for one in requests], head


def _figures(outcomes: Outcomes) -> Figures | None:
    """None if a run did not end."""
    figures = []
    for request, outcome in outcomes:
        if isinstance(outcome, Failed) or outcome.observed is None:
            return None
        figures.append(figures_from(decode_plan(request.plan), outcome.observed))
    return pooled(figures)
