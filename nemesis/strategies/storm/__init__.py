"""The default strategy for users' systems: a search that learns the program while it runs.

A run is a sequence of *episodes* (``episode``), each followed by a verification. Those of the ``table`` hit each step
of the program with each fault. ``composer`` builds the others from four lists of parts, which know each other
only by their traits (``parts``):

* ``stimuli``: what makes the system leave its steady state, such as an election or an operator action;
* ``backgrounds``: a condition that holds meanwhile, such as a lagging minority or slow disks;
* ``strikes``: a fault at a site (``nemesis/triggers/sites.py``) that the stimulus is known to reach;
* ``follow_ups``: what turns the damage into a visible failure, such as making the cluster depend on the struck node.

A part is a function that reads a ``scene`` and writes faults to its own ``script``, so it can be called without a run.

Whatever the search can choose to play is a ``scenario``: a stimulus from the ``catalogue``, or one of the ``sweeps`` and
``transfers``, which aim at untested sites. ``turns`` has the rule that chooses, and ``features`` what a run leaves
out. ``scheduler`` drives a run, ``player`` one episode, and ``memory`` holds what the campaign has seen and tried.

The search adapts to the program. ``effects`` checks what a stimulus has achieved, ``ladders`` lengthens it until that
is enough, and ``sizes`` and ``fitting`` find the system's limits.
"""

from msgspec.structs import replace

from harness.plugins.registry import plugin_for
from nemesis.draws import choice, stream
from nemesis.plan import Plan, Storm, Workload
from nemesis.strategies import fixed_scenarios
from nemesis.strategies.frame import Frame

RATES = (60.0, 100.0, 200.0, 200.0, 400.0)
VIRTUAL_RATES = (30.0, 50.0, 50.0, 80.0, 150.0)
LIGHT_RATES = (4.0, 4.0, 6.0, 10.0, 16.0)
"""Operations per second in virtual time, where operations dominate the cost.

Light rates suit runs that add load surges.
"""
CLIENTS = (4, 8, 8, 16)
FEW_CLIENTS = (2, 3, 4, 8)
"""Client counts.

More clients leave more requests in flight on a partitioned node, but also retry more during an outage.
"""


def varied_load(seed: int, virtual: bool, surges: bool = False) -> Workload:
    draw = stream(f"{seed}/storm/load")
    if virtual and surges:
        return Workload(clients=choice(draw, FEW_CLIENTS), rate=choice(draw, LIGHT_RATES))
    rates = VIRTUAL_RATES if virtual else RATES
    return Workload(clients=choice(draw, CLIENTS), rate=choice(draw, rates))


def generate(seed: int, frame: Frame) -> Plan:
    if not plugin_for(frame.base).chained_faults:
        return replace(fixed_scenarios.generate(seed, frame), strategy="storm")
    plan = fixed_scenarios.without_faults(seed, "storm", frame)
    return replace(plan, storm=Storm(), workload=replace(plan.workload, pinned=plan.workload.clients > 1))
