"""Which faults may have caused a failure, before and after shrinking."""

from harness.failures.findings.signature import Cause, Signature, Step, cause_of
from harness.failures.findings.symptoms import is_specific
from harness.failures.reproducing.runner import Attempt
from harness.failures.reproducing.shrinking.excerpt import FailedRun
from nemesis.faults.verify import without_verifications
from nemesis.plan import Plan
from nemesis.search_memory.kinds import CRASHES

FINAL_CUT = Step("power")
EARLIER_RESTART = Step("kill")
SHORT_PLAN = 6
"""A plan of at most this many faults counts as a cause as a whole."""


def suspected_cause(plan: Plan, attempt: Attempt, earlier_episodes: int = 0) -> Cause:
    """The faults that took effect from the episode of the failure's earliest evidence onwards."""
    if not attempt.begun and not attempt.symptoms:  # the runner does not say what happened
        return planned_cause(plan)
    run = FailedRun(plan, attempt)
    episodes = run.episodes()
    has_specific_symptom = any(is_specific(failure.symptom) for failure in attempt.failures[:1])
    is_generated = all(fault.scenario for fault in without_verifications(plan.faults))
    if len(run.suspects) <= SHORT_PLAN or not is_generated:
        suspects = run.suspects
    else:
        first = run.first_suspect_episode() - earlier_episodes
        if has_specific_symptom:
            first -= 1  # a crash leaves no earlier evidence, although the damage may be an episode old
        suspects = [index for episode in episodes[max(0, first) :] for index in episode if run.begun[index].landed]
    cause = cause_of(plan.faults[index] for index in suspects)
    if has_specific_symptom and _restarts(run, run.suspects) and not _restarts(run, suspects):
        cause = (EARLIER_RESTART, *cause)  # a node that has recovered wrongly may crash much later
    return (*cause, FINAL_CUT) if run.needs_final_cut else cause


def _restarts(run: FailedRun, indexes: list[int]) -> bool:
    return any(run.plan.faults[index].kind in CRASHES and run.begun[index].landed for index in indexes)


def planned_cause(plan: Plan) -> Cause:
    cause = cause_of(plan.faults)
    return (*cause, FINAL_CUT) if plan.final_power_cut else cause


def signature_of(shrunk: Plan) -> Signature:
    assert shrunk.reproducer is not None
    return Signature(shrunk.reproducer.symptoms, planned_cause(shrunk))
