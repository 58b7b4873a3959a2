"""The figures of a simulated run that are compared plan by plan."""

from msgspec.structs import replace

from harness.paxos.meters.requests import Observed
from harness.record.figures import Figures
from harness.record.unstarted import count_unstarted
from harness.regression.measure import figures_of
from nemesis.plan import Plan


def figures_from(plan: Plan, observed: Observed) -> Figures:
    unstarted = count_unstarted(observed.unstarted, observed.healed_ns)
    figures = figures_of(plan, observed.history, observed.faults, observed.healed_ns, unstarted)
    return replace(
        figures, messages=observed.messages, decisions=observed.decisions, wanted=figures.wanted + observed.shed
    )
