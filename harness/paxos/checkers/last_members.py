"""The members at the end of a run, according to the membership changes in its log."""

from harness.checkers.case import Case
from harness.paxos.oracles.electorate import Electorate
from nemesis.plan import changes_members


def electorate_of(case: Case) -> Electorate:
    """The voters of each slot. Without membership changes these are the plan's voters."""
    electorate = Electorate(case.roster.voters, case.roster.quorum, case.plan.limits.window)
    if not changes_members(case.plan):
        return electorate
    for slot, chosen in case.log.items():
        for command in chosen.value:
            electorate.apply_decree(slot, command)
    return electorate
