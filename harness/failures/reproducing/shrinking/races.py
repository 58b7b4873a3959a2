"""Plans that provoke a race which the failed run met by luck.

If background work, such as a snapshot, happens to overlap a request, no excerpt of the plan repeats that. A thread that
stalls in the middle of that work overlaps many requests.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from harness.failures.findings.symptoms import is_damage
from harness.failures.reproducing.shrinking import rewrites
from harness.failures.reproducing.shrinking.excerpt import WARM_UP_NS, FailedRun, start_ns
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, SECOND, Plan
from nemesis.search_memory.kinds import CRASHES, STALL
from nemesis.targets.aliases import LEADER
from nemesis.triggers import FAULT, event_of

STALL_NS = 300 * MILLISECOND
DOWN_NS = 100 * MILLISECOND
WAIT_NS = 3 * SECOND
"""How long the load runs for the background work to begin."""
MOST_STALLS = 3
_NAME = "race"


def provoked_races(run: FailedRun) -> Iterator[Plan]:
    has_sites = bool(run.attempt.concurrent_sites.get(run.attempt.cause_ns))
    if has_sites and is_damage(run.attempt.failures[0].symptom) and rewrites.may_add(run.plan, STALL):
        yield _stalled_at_evidence(run)
    stalls = [index for index in run.suspects if run.plan.faults[index].kind == STALL]
    recent = [index for index in stalls if run.begun[index].time_ns >= run.attempt.cause_ns - WAIT_NS]
    recent.sort(key=lambda index: -_waited_ns(run, index))
    for index in recent[:MOST_STALLS]:
        yield _single_stall(run, index)


def _stalled_at_evidence(run: FailedRun) -> Plan:
    """Stall the work that was going on at the failure's earliest evidence. A restart then shows what it has stored."""
    sites = run.attempt.concurrent_sites[run.attempt.cause_ns]
    stall = Fault(STALL, "it", duration_ns=STALL_NS, from_ns=WARM_UP_NS, name=_NAME, scenario=_NAME)
    faults = [replace(stall, trigger=f"agent {LEADER} {site}") for site in sites]
    length_ns = (len(sites) + 1) * STALL_NS
    if rewrites.may_add(run.plan, "kill"):
        faults.append(
            replace(stall, kind="kill", trigger=FAULT + _NAME, after_ns=length_ns, duration_ns=DOWN_NS, name="")
        )
    plan = replace(run.plan, faults=tuple(faults), duration_ns=WARM_UP_NS + WAIT_NS + length_ns)
    return rewrites.busier(replace(plan, final_power_cut=False))


def _waited_ns(run: FailedRun, index: int) -> int:
    """A trigger that was armed for long is at a rare site."""
    fault = run.plan.faults[index]
    return run.begun[index].time_ns - start_ns(fault) - fault.wait_ns


def _single_stall(run: FailedRun, index: int) -> Plan:
    """One stall, and the crash that followed it. Among other stalls, the crash would not wait for its site."""
    stall = run.plan.faults[index]
    kept = [index]
    for other in run.suspects:
        fault = run.plan.faults[other]
        follows = fault.from_ns == stall.from_ns and event_of(fault.trigger) == FAULT + stall.name
        if follows and fault.kind in CRASHES and run.begun[other].targets == run.begun[index].targets:
            kept.append(other)
    plan = run.excerpt(kept, warm_up_ns=WARM_UP_NS)
    return rewrites.busier(replace(plan, duration_ns=plan.duration_ns + SECOND, final_power_cut=run.needs_final_cut))
