"""Leader failover: each fault takes out the leader until another node has taken over.

It is meant for performance regression checks.

Each fault makes clients wait for one election, so a plan measures the failover time several times, with little noise.
It finds few bugs, so it is not in the portfolio.
"""

from msgspec.structs import replace

from nemesis.draws import choice, stream
from nemesis.faults import Fault, Parameter
from nemesis.plan import SECOND, Plan
from nemesis.strategies.frame import Frame, framed
from nemesis.strategies.moves import timeout_ns, timeouts

DURATION_NS = 3 * SECOND
SETTLE_NS = 2 * SECOND
_FINAL_QUIET_TIMEOUTS = 8.0
"""No fault starts within this many election timeouts of the end, so that the last failover is over by the heal."""


def generate(seed: int, frame: Frame) -> Plan:
    times = {"duration_ns": frame.duration_ns or DURATION_NS, "settle_ns": frame.settle_ns or SETTLE_NS}
    plan = framed(seed, "leader-failover", replace(frame, **times))
    plan = replace(plan, heal="all")
    draw = stream(f"{seed}/takeover")
    faults: list[Fault] = []
    at_ns = timeouts(plan, draw, 4.0, 6.0)
    while at_ns < plan.duration_ns - _FINAL_QUIET_TIMEOUTS * timeout_ns(plan):
        kind = choice(draw, ("kill", "power", "pause", "partition", "partition"))
        params: dict[str, Parameter] = {"shape": "isolate"} if kind == "partition" else {}
        faults.append(Fault(kind, "leader", at_ns=at_ns, duration_ns=timeouts(plan, draw, 3.5, 5.0), params=params))
        at_ns += timeouts(plan, draw, 8.0, 10.0)
    return replace(plan, faults=tuple(faults))
