"""Measures one run of the built-in Paxos for the regression gate, in memory.

Besides the figures that every system has, it counts *messages* between agents before the final heal, and *decisions*:
slots that some learner had learned by then.
"""

from typing import Any

from msgspec.structs import replace

from harness.paxos.backends.simulated.simulation import Simulation
from harness.record.figures import NOTHING
from harness.record.unstarted import count_unstarted
from harness.regression.measure import HANG_S, Measured, figures_of
from harness.workers.time_limit import Hang, time_limit
from nemesis.plan import Plan
from paxos_impl.messages import FIRST_CLIENT_ADDRESS


def measure_simulated(plan: Plan) -> Measured:
    simulation = Simulation(plan)
    messages = 0

    def count(source: int, target: int, message: Any, arrivals: Any) -> None:
        nonlocal messages
        between_agents = max(source, target) < FIRST_CLIENT_ADDRESS
        if between_agents and simulation.loop.now_ns <= plan.duration_ns:
            messages += 1

    simulation.cluster.network.on_message = count
    try:
        with time_limit(HANG_S):
            run = simulation.run()
    except Hang:
        return Measured(NOTHING, "harness/hang", f"the schedule did not end within {HANG_S:g} s of real time")
    unstarted = count_unstarted(run.unstarted, run.healed_ns)
    figures = figures_of(plan, simulation.observer.history, run.faults, run.healed_ns, unstarted)
    figures = replace(
        figures,
        messages=messages,
        decisions=sum(chosen.time_ns <= run.healed_ns for chosen in simulation.observer.ledger.log.values()),
        wanted=figures.wanted + simulation.clients.shed,
    )
    if not run.violations:
        return Measured(figures, "", "")
    first = run.violations[0]
    return Measured(figures, first.rule, first.sentence)
