"""The settings that could excuse a stall. Each is named only if the record shows that it may be the reason.

A function returns a further sentence for the violation, which begins with ". ", or else "".
"""

from itertools import pairwise

from harness.checkers.case import Case
from harness.checkers.recording import Recording
from harness.programs.checks.facts import note
from harness.programs.consensus.checkers.crashed_agents import ALIVE_NOTE
from harness.programs.consensus.checkers.flood_notes import SPACED_NOTE
from harness.programs.consensus.checkers.printed_record import ConsensusRecord, record_of
from harness.text.lists import joined
from harness.text.times import planned_span, span
from nemesis.faults import Trait, has_trait


def about_recovery_time(case: Case) -> str:
    """Only if the program has recovered by itself before, and needed more than half of the recovery time for that."""
    pace = case.plan.pace
    needed_ns = max(_longest_recovery_ns(case), pace.takeover_ns if pace else 0, pace.retry_ns if pace else 0)
    if 2 * needed_ns <= case.plan.settle_ns:
        return ""
    limit = planned_span(case.plan.settle_ns)
    return f". It has needed {span(needed_ns)} to recover before, so if {limit} is too little, raise recovery_s"


def _longest_recovery_ns(case: Case) -> int:
    """The longest time without a decision or a change of the faults, after which a value that had waited was learned."""
    learned = [request for request in record_of(case).requests if request.learned_ns is not None]
    submitted_ns = {request.learned_ns: request.time_ns for request in learned}
    edges_ns = {time_ns for fault in Recording(case).faults for time_ns in (fault.start_ns, fault.end_ns)}
    moments_ns = sorted({0, *edges_ns, *(request.learned_ns or 0 for request in learned)})
    waits_ns = (end - max(begin, submitted_ns[end]) for begin, end in pairwise(moments_ns) if end in submitted_ns)
    return max(waits_ns, default=0)


def about_restarts(case: Case) -> str:
    """Only if so many nodes of a role have restarted that the others are no quorum, and nothing new was learned since."""
    record = record_of(case)
    alive = note(case, ALIVE_NOTE)
    crashes = (fault for fault in Recording(case).faults if has_trait(fault.kind, Trait.RESTARTS))
    last_decision_ns = max((first.evidence.time_ns for first in record.values.first.values()), default=-1)
    restarted = {node for fault in crashes if fault.end_ns > last_decision_ns for node in fault.nodes if node in alive}
    for role, needed in record.declared.needed.items():
        nodes = {node for node, own_role in record.declared.roles.items() if own_role == role}
        if len(nodes & restarted) > 1 and len(nodes - restarted) < needed:
            return (
                f". {joined(sorted(nodes & restarted))} have all restarted; if they recover from their peers, set "
                "max_down to how many may be down or recovering at once"
            )
    return ""


def about_flood(case: Case) -> str:
    """Only if a flood has outlasted the faults; see ``running/floods.py``."""
    flood = note(case, SPACED_NOTE)
    if not flood:
        return ""
    return (
        f". The nodes flooded each other with {flood['messages']:,} messages in {span(flood['duration_ns'])}, so look "
        f"for a reply that always causes another request; from then on, equal datagrams came {span(flood['gap_ns'])} apart"
    )


def about_forming(case: Case) -> str:
    """Only if a node was away at the start, and some learner or acceptor has never taken a step."""
    if not any(fault.while_forming for fault in case.plan.faults):
        return ""
    record = record_of(case)
    votes = record.steps("accepted")
    active = {step.agent for step in (*record.decisions, *votes)}
    if record.decisions and active >= {*record.learners, *record.agents_like(votes)}:
        return ""
    return ". A node was away while the cluster formed; if the others need it to start, set needs_peers_to_start = True"


def about_unprinted_values(record: ConsensusRecord, instance: str) -> str:
    """Not if the last vote in the gap was for a value that is known to be neither a no-op nor a repeat."""
    values = [step.value for step in record.steps("accepted") if step.instance == instance]
    is_ordinary = values and (record.items_of(values[-1]) or record.declared.no_op) and not record.is_no_op(values[-1])
    if is_ordinary and all(step.value != values[-1] for step in record.decisions):
        return ""
    return ". If the learners leave out no-ops or repeated values, let them print those"
