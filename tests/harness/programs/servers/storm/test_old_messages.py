"""A deposed leader can serve a stale read only if one is waiting when its old messages arrive."""

from dataclasses import replace

import pytest

from harness.programs.servers.storm.episode import STRIKE, Aim, Opening
from harness.programs.servers.storm.knowledge import Knowledge
from harness.programs.servers.storm.offer import Offer
from harness.programs.servers.storm.old_messages import after_an_election, after_one_round
from harness.programs.servers.storm.scene import Cluster, Scene
from harness.programs.servers.storm.script import Script
from nemesis.draws import stream
from nemesis.plan import SECOND
from nemesis.search_memory.dice import Dice

LEADER = "agent:@leader"
ELECTED = "said:elected"


def new_scene():
    kinds = ("withhold", "partition", "surge", "pause")
    offer = Offer(kinds, moments=("sent",), log_events=("elected",))
    return Scene(offer, kinds, Cluster(3), Knowledge(), Dice(stream("test"), SECOND))


def strikes_at_the_leader():
    scene = new_scene()
    for _ in range(12):
        script = Script(scene, STRIKE)
        after_an_election(script, Aim("withhold", Opening(SECOND, SECOND)))
        withheld = next(fault for fault in script.faults if fault.kind == "withhold")
        if withheld.target == LEADER:
            yield withheld, script.faults


def reads_before(surge, release_ns):
    """How many reads the surge sends between the election and that time after it."""
    length_ns = min(surge.duration_ns, release_ns - surge.after_ns)
    return surge.params.get("reads", 0) * surge.params["per_second"] * length_ns / SECOND


@pytest.mark.parametrize("is_paused", [True, False])
def test_deposed_leader_gets_several_reads_between_the_election_and_its_old_messages(is_paused):
    strikes = strikes_at_the_leader()
    chosen = [strike for strike in strikes if any(fault.kind == "pause" for fault in strike[1]) == is_paused]
    assert chosen
    for withheld, faults in chosen:
        surges = [fault for fault in faults if (fault.kind, fault.target, fault.trigger) == ("surge", LEADER, ELECTED)]
        assert withheld.until == ELECTED
        assert sum(reads_before(surge, withheld.linger_ns) for surge in surges) >= 4


def test_paused_leader_gets_forwarded_reads_but_no_reply_to_its_round():
    scene = new_scene()
    scene = replace(scene, kinds=(*scene.kinds, "delay"))
    script = Script(scene, STRIKE)
    after_one_round(script, Aim("withhold", Opening(SECOND, SECOND)))
    timed = {fault.kind: fault for fault in script.faults if fault.trigger is None}
    reads, delay, withheld = timed["surge"], timed["delay"], timed["withhold"]
    assert reads.target == "agent:@follower1,@follower2"
    assert delay.at_ns <= reads.at_ns < withheld.at_ns <= reads.at_ns + delay.params["delay_ns"]
