"""A fault scenario in which the leader is replaced, follows its successor for a moment, and is elected again.

It finds nodes that rely on what they remember from their earlier term, or count replies to that term's requests,
although their log has changed. *The leader* is always the node that led first. The steps are:

1. The leader gets writes that it cannot commit, and some replies to it are withheld.
2. Another node, the *successor*, is elected, and overwrites those entries in the leader's log.
3. All other nodes are held up, so that the leader wins the next election. That is its *return*.
4. The leader gets the old replies and is cut off, so anything that it now commits is a bug.

An *ally* is a follower that is cut off together with the leader. A *rival* is a successor that leads twice. A *hop* is
the delay of one message, which this scenario makes constant.

The leader must return before its connections time out, which random elections rarely achieve. To save time, nodes are
paused or killed where that is possible: after a partition or a power cut, they would wait for TCP to retransmit.
"""

from typing import Any

from harness.programs.servers.storm.effects import completion, success_rate
from harness.programs.servers.storm.episode import TRIGGER_NODE, WHOLE_EPISODE, Opening
from harness.programs.servers.storm.parameters import Parameters
from harness.programs.servers.storm.scenario import INTRICATE, scenario
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import ISOLATE, MUTE, Length, Script, group
from nemesis.draws import sample
from nemesis.search_memory import tuning
from nemesis.search_memory.kinds import WITHHOLD
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import (
    BEYOND_FAILOVER,
    BRIEF,
    HEAD_START,
    LONG_HEAD_START,
    SMALLEST_CLUSTER,
    USUALLY,
)
from nemesis.targets.aliases import LEADER
from nemesis.triggers import ordinal

_QUICK = "quick"
_PATIENT = "patient"
"""The two *paces*: the successor leads for only a few hops, or for the time of a failover longer."""
_FIRST_CONNECTION = {"window_ns": 1}
"""Withhold only the first connection that carries a message. The leader needs the others to win an election."""


@scenario(
    "comeback",
    favoured=True,
    needs=("partition",),
    min_nodes=SMALLEST_CLUSTER,
    traits=(Trait.PRECISE, *INTRICATE),
    requires=Trait.ELECTIONS_VISIBLE,
)
def comeback(script: Script) -> Opening:
    """The aim is an entry that reaches a follower, and is overwritten all the same.

    With five nodes, that follower is an ally. With three, two copies are a majority, and only a rival with an entry
    from a later term can overwrite them. So there the leader is usually replaced twice.
    """
    steps = _Steps(script)
    script.add_uncommitted(LEADER, early=False)
    allies = steps.allies()
    if not allies and script.dice.chance(USUALLY):
        steps.take_turns_with_rival()
        replacements = 2
    else:
        steps.mute(allies)
        replacements = 1
    pace = _choose_pace(script.scene)
    steps.bring_back(replacements, pace)
    steps.cut_off_after_return(replacements)
    patience_ns = script.dice.patience_ns
    return script.opening(subject=LEADER, window_ns=patience_ns, grace_ns=script.dice.failover_ns, variant=pace)


def _choose_pace(scene: Scene) -> str:
    """A quick return keeps the old connections open. But some systems need longer to repair the leader's log."""

    def tries_per_success(pace: str) -> float:
        return 1 / success_rate(scene.knowledge, completion(scene.stimulus, pace))

    paces = (_QUICK, _PATIENT)
    return scene.choose("pace", paces, favoured=[min(paces, key=tries_per_success)], cost=tries_per_success)


class _Steps:
    """Adds the faults of each step. The target ``TRIGGER_NODE`` is the node whose election has started the fault."""

    def __init__(self, script: Script) -> None:
        election = script.scene.election()
        assert election is not None
        self._script = script
        self._dice = script.dice
        self._any_elected = election
        self._leader_elected = f"agent {LEADER} {election}"
        self._hop_ns = script.fix_message_delay()
        self._round_trip_ns = 2 * self._hop_ns
        self._limit_ns = script.election_limit_ns()

    def allies(self) -> list[str]:
        """Choose followers that form the largest minority with the leader: none with three nodes, one with five."""
        cluster = self._script.cluster
        return sample(self._dice.draw, cluster.followers, len(cluster.minority) - 1)

    def take_turns_with_rival(self) -> None:
        """A rival is elected, and cut off before it has sent anything, so the leader wins the next election. It gets a
        few round trips to repair a follower, and then makes room for the rival again."""
        self._until_election(LEADER, "partition", ISOLATE)
        replies_ns = self._hops_ns(tuning.PROTOCOL_HOPS)
        pause_ns = replies_ns + self._round_trip_ns
        absence: dict[str, Any] = {"on": self._any_elected, "linger_ns": pause_ns}
        self._until_election(TRIGGER_NODE, "partition", ISOLATE, **absence)
        self._until_election(TRIGGER_NODE, "kill", after_ns=self._dice.moment_ns, **absence)
        self._withhold_replies(on=self._leader_elected, after_ns=replies_ns)
        kind = "pause" if self._script.scene.has("pause") else "partition"
        self._until_election(LEADER, kind, MUTE, on=self._leader_elected, after_ns=pause_ns)

    def mute(self, allies: list[str]) -> None:
        """Drop the messages from the leader's side. It still hears the others, and so follows its successor at once."""
        self._withhold_replies(at_ns=self._round_trip_ns)
        mute_ns = 0 if allies else 2 * self._round_trip_ns
        self._until_election(group([LEADER, *allies]), "partition", MUTE, at_ns=mute_ns)

    def bring_back(self, replacements: int, pace: str) -> None:
        """Soon after the successor's election, hold up all other nodes, so that the leader's timer expires first.

        The successor restarts, because it would go on leading after a short pause. The rest keep their connections.
        """
        script = self._script
        elections = 2 * replacements - 1  # between two replacements, the leader is elected too
        trigger = f"{ordinal(elections)} {self._any_elected}"
        when: dict[str, Any] = {"on": trigger, "after_ns": self._hops_ns(tuning.REPAIR_HOPS)}
        downtime = HEAD_START
        longest_pause: Length = BEYOND_FAILOVER
        if pace == _PATIENT:
            when["after_ns"] += self._dice.failover_ns
            downtime = LONG_HEAD_START
            longest_pause = self._dice.patience_ns
        script.add("kill", TRIGGER_NODE, downtime, **when)
        paused = f"others:{LEADER}" if script.scene.has("kill") else group(script.cluster.followers)
        script.add("pause", paused, longest_pause, until=self._leader_elected, **when)

    def cut_off_after_return(self, returns: int) -> None:
        """Isolate the leader after its last return, and send it requests. Without a quorum, it must not serve them."""
        script = self._script
        trigger = f"{ordinal(returns)} {self._leader_elected}"
        side = group([LEADER, *self.allies()])
        self._until_election(side, "partition", ISOLATE, on=trigger, linger_ns=self._dice.time(BRIEF))
        script.probe(LEADER, self._dice.moment_ns, on=trigger)

    def _withhold_replies(self, **when: Any) -> None:
        """Hold back replies to the leader until just after its return."""
        release: dict[str, Any] = {"until": self._leader_elected, "linger_ns": self._dice.instant()}
        self._script.add(WITHHOLD, LEADER, WHOLE_EPISODE, params=_FIRST_CONNECTION, **when, **release)

    def _until_election(self, target: str, kind: str, shape: Parameters | None = None, **when: Any) -> None:
        """Make the target unavailable until the next election."""
        self._script.take_away(target, self._limit_ns, kind, shape, until=self._any_elected, **when)

    def _hops_ns(self, hops: tuple[float, float]) -> int:
        return int(self._hop_ns * self._dice.uniform(*hops))
