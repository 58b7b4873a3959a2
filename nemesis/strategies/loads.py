"""The load of a user's system, which varies with the seed."""

from nemesis.draws import choice, stream
from nemesis.plan import Workload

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
