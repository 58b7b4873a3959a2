"""Combined features: several optional features in one plan.

An example is membership changes and lost disks with leases, checksums and epochs.

Each feature may be correct alone and wrong in combination: a node that forgot a leader confirms a read, or a snapshot
omits the members. If features were chosen independently, they would rarely share a plan.
"""

from pkgutil import resolve_name

from msgspec.structs import replace

from harness.paxos.strategies.checksums import can_compare, with_checksums
from harness.paxos.strategies.damaged_disk import can_forget, with_lost_memory
from harness.paxos.strategies.members import can_change, with_changes
from harness.paxos.strategies.multi_ops import with_multi_ops
from harness.paxos.strategies.reads import with_old_leaders
from nemesis.draws import choice, stream
from nemesis.plan import Plan, Reads
from nemesis.strategies.frame import Frame
from nemesis.strategies.read_modes import with_reads

SHARE = 0.1
"""Among the portfolio's plans with co-located roles, the share that combine features."""
_FEATURE_PROBABILITY = 0.5
_READ_MODES: tuple[Reads, ...] = ("log", "index", "lease")


def generate(seed: int, frame: Frame) -> Plan:
    """A plain portfolio plan, with combined features."""
    # The portfolio imports this module, so it is looked up only now.
    plain = resolve_name("harness.paxos.strategies.portfolio:plain")
    frame = replace(frame, deployment=frame.deployment or "collapsed")
    return replace(with_combined_features(plain(seed, frame), frame), strategy="combined-features")


def combines_features(plan: Plan) -> bool:
    """Whether the portfolio's plan of this seed combines features."""
    return plan.cluster.deployment == "collapsed" and stream(f"{plan.seed}/combines features")() < SHARE


def with_combined_features(plan: Plan, frame: Frame) -> Plan:
    draw = stream(f"{plan.seed}/combined-features")
    old_leaders, lost_disk, member_changes, epochs, checksums = (draw() < _FEATURE_PROBABILITY for _ in range(5))
    random_mode: Reads = choice(draw, _READ_MODES)
    mode = frame.reads or random_mode
    if old_leaders and mode != "log":
        plan = with_old_leaders(plan, mode, frame)
    if lost_disk and can_forget(plan):
        plan = with_lost_memory(plan)
    if member_changes and can_change(plan):
        plan = with_changes(plan, frame)
    if epochs and frame.workload is None:
        plan = with_multi_ops(replace(plan, workload=replace(plan.workload, bound=0.5)))
    if checksums and frame.limits is None:
        plan = with_checksums(plan, damages=can_compare(plan))
    return with_reads(plan, mode)
