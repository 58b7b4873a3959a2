"""Stimuli for a service with operations of its own, which mostly check a condition and then act on it.

Unlike the write of a register, such an operation does harm if it runs twice, or if another one comes between its steps.
"""

from harness.programs.servers.storm.episode import Opening
from harness.programs.servers.storm.races import interleaved_threads
from harness.programs.servers.storm.scenario import COMPLETE, scenario
from harness.programs.servers.storm.script import Script, group
from nemesis.faults.interleave import WAKE
from nemesis.search_memory import tuning
from nemesis.search_memory.kinds import CLIENT_RESET, INTERLEAVE
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import EVENLY, FLASH, LOW_COST, USUALLY


@scenario("lost replies", favoured=True, needs=(CLIENT_RESET,), cost=LOW_COST, traits=COMPLETE)
def lost_replies(script: Script) -> Opening:
    """Connections break after the nodes have acted. A client that then repeats its request must not cause it twice."""
    length_ns = 2 * script.dice.short_ns
    params = {"probability": EVENLY, "limit": tuning.LOST_REPLIES}
    script.add(CLIENT_RESET, "all", length_ns, params=params)
    script.surge("all", length_ns, params=tuning.LIGHT_WRITES)
    return script.opening(grace_ns=0)


@scenario("overdue replies", needs=("pause",), requires=Trait.SPECIFIED, traits=COMPLETE)
def overdue_replies(script: Script) -> Opening:
    """Requests wait at paused nodes until the clients time out. If they retry, the nodes later find both copies."""
    dice = script.dice
    script.add("pause", group(script.cluster.members), tuning.NO_QUORUM_NS)
    script.surge("all", dice.moment_ns, params=tuning.BUSY_WRITES)
    return script.opening(grace_ns=0)


@scenario("contention", favoured=True, needs=("surge",), requires=Trait.SPECIFIED, cost=LOW_COST, traits=COMPLETE)
def contention(script: Script) -> Opening:
    """Changes arrive together at every node, while slow syncs, messages and threads widen the gaps between their steps."""
    dice = script.dice
    length_ns = 2 * dice.short_ns
    opening = script.opening(grace_ns=0)
    if len(script.cluster.members) > 1:
        script.fix_message_delay()
    if script.scene.take_turns("gap", ("locks", "anywhere")) == "locks":
        script.add("slow_sync", "all", length_ns, params={"delay_ns": dice.time(FLASH) // 2})
        script.add(
            INTERLEAVE, "all", length_ns, params={"at": WAKE, "share": USUALLY, "longest_ns": tuning.WAKE_HOLD_NS}
        )
    else:
        interleaved_threads(script, opening)
    rate = tuning.CONTENDING_WRITES["per_second"] // len(script.cluster.members)
    script.surge("all", length_ns, params={**tuning.CONTENDING_WRITES, "per_second": rate})
    return opening
