"""One short fault in the simulator."""

from benchmarks.recovery.trial import BACK, Trial, judge
from benchmarks.recovery.utilization import Utilization
from harness.checkers.outages.service_return import HIGHEST_UTILIZATION, compare_service, goal_for
from harness.paxos.backends.simulated.observer import Stopped
from harness.paxos.backends.simulated.simulation import Simulation
from harness.paxos.strategies import near_capacity
from nemesis.plan import MILLISECOND, Plan, playing, validate
from nemesis.strategies.frame import Frame


def plan_of(seed: int) -> Plan:
    plan = near_capacity.generate(seed, Frame())
    validate(plan)
    return plan


def run_trial(seed: int, all_rules: bool = False) -> Trial:
    """``all_rules``: also run the oracles, the heal and the final checks."""
    plan = plan_of(seed)
    resource = near_capacity.resource_of(seed)
    goal = goal_for(plan.timing.election_timeout_ns)
    fault_ns = plan.faults[-1].at_ns or 0
    simulation = Simulation(plan, oracles=all_rules, stop_at_first=False)
    utilization = Utilization(simulation.cluster, resource, (fault_ns - goal.window_ns, fault_ns))
    outcome = detail = ""

    def judge_before_heal(*_unused: object) -> None:
        nonlocal outcome, detail
        exact_goal = goal._replace(utilization=min(utilization.share, HIGHEST_UTILIZATION))
        comparisons = compare_service(simulation.case_so_far(), exact_goal, (0, plan.duration_ns))
        outcome, detail = judge(comparisons, utilization.share)
        if outcome != BACK or not all_rules:
            raise Stopped  # the queues of an overloaded cluster can take minutes to simulate

    simulation.loop.at(plan.duration_ns - 1, judge_before_heal)
    run = simulation.run()
    rules = tuple(dict.fromkeys(violation.rule for violation in run.violations))
    return Trial(seed, resource, utilization.share, _setting(plan), outcome, detail, rules)


def _setting(plan: Plan) -> str:
    cluster = plan.cluster
    fault = plan.faults[-1]
    return (
        f"{len(playing(cluster, 'acceptor'))} nodes ({cluster.deployment}, {cluster.reads} reads), "
        f"timeout {plan.timing.election_timeout_ns // MILLISECOND} ms, "
        f"{plan.workload.clients} clients, {plan.workload.rate:g}/s, "
        f"{fault.kind} of {fault.target} for {fault.duration_ns // MILLISECOND} ms"
    )
