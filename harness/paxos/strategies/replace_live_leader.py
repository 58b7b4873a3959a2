"""Replace live leader: leaders are replaced while they are alive and working, again and again.

When the clocks of all nodes but the leader jump ahead, the leader seems to have timed out, and they elect another one
within a few messages. The old leader goes on proposing until it hears of that. Some of its messages are lost, and some
arrive much later. So every slot may hold values of two or three leaders, and votes for one ballot arrive during another
one.

In other cases the leader's own clock jumps: it steps down and leads again at once, in a higher ballot, while answers to
its old ballot are still on their way.
"""

from harness.paxos.strategies.elections import jump_past_timeout, reelect_leader
from harness.paxos.strategies.script import inject, random_times, with_faults
from nemesis.draws import Draw, choice
from nemesis.faults import Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import Plan
from nemesis.strategies.frame import Frame, begin, stragglers
from nemesis.strategies.moves import random_fault, random_ordinal, timeouts, with_contended_slots

_MOMENTS = ("propose", "propose", "accepted", "sent_accept", "sent_accepted", "leader", "promised", "chosen")
_REELECTED = 0.35
"""The share of takeovers in which the leader succeeds itself."""
_OTHER_KINDS = ("kill", "pause", "partition", "power", "drop", "delay")


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "replace-live-leader", frame)
    plan = with_contended_slots(plan, draw, frame)
    faults = [stragglers(plan, draw)]
    lossy = draw() < 0.6
    probability = round(0.1 + 0.5 * draw(), 2)
    if lossy:  # slots then stay undecided for long, and their values reach few nodes
        faults.append(inject("drop", "all", 0, UNTIL_THE_END, probability=probability))
    pace = choice(draw, (0.25, 0.5, 1.0, 2.0))
    share = choice(draw, (0.1, 0.3, 0.5))
    for at_ns in random_times(plan, draw, first=(1.0, 3.0), gap=(0.5 * pace, 1.5 * pace)):
        if draw() < share:
            faults.append(random_fault(plan, draw, choice(draw, _OTHER_KINDS), at_ns, 2.0))
        elif draw() < _REELECTED:
            faults += reelect_leader(plan, draw, at_ns)
        else:
            faults.append(_clock_jump(plan, draw, at_ns))
    return with_faults(plan, draw, faults)


def _clock_jump(plan: Plan, draw: Draw, at_ns: int) -> Fault:
    """Advance clocks briefly by more than an election timeout, at a fixed time or just after a protocol step."""
    target = choice(draw, ("others", "others", "others", "majority", "one", "all"))
    jump = jump_past_timeout(plan, draw)
    length_ns = timeouts(plan, draw, 0.05, 0.6)
    if draw() < 0.5:
        return inject("clock_jump", target, at_ns, length_ns, **jump)
    occurrence = random_ordinal(draw, up_to_one_of=(10, 100, 300))
    trigger = f"{occurrence} {choice(draw, _MOMENTS)}"
    after_ns = choice(draw, (0, timeouts(plan, draw, 0.0, 0.1)))
    triggered_target = "leader" if target == "all" else target
    return inject("clock_jump", triggered_target, trigger, length_ns, after_ns=after_ns, **jump)
