"""A stimulus in which the leader is replaced, follows its successor for a moment, and is elected again.

The node may then rely on what it remembers from its earlier term, or count replies to that term's requests, although
its log has changed. Other elections have a random winner, and rarely bring a node back before its connections time out.

For the same reason, nodes are paused or killed where that is possible. After a partition or a power cut, they would
wait for TCP to retransmit.
"""

from typing import Any

from nemesis.aliases import LEADER
from nemesis.draws import sample
from nemesis.storm import tuning
from nemesis.storm.effects import completion, success_rate
from nemesis.storm.episode import TRIGGER_NODE, WHOLE_EPISODE, Opening
from nemesis.storm.kinds import WITHHOLD
from nemesis.storm.parameters import Parameters
from nemesis.storm.parts import Trait
from nemesis.storm.scenario import INTRICATE, scenario
from nemesis.storm.scene import Scene
from nemesis.storm.script import ISOLATE, MUTE, Script, group
from nemesis.storm.tuning import BEYOND_FAILOVER, BRIEF, HEAD_START, LONG_HEAD_START, SMALLEST_CLUSTER, USUALLY
from nemesis.triggers import ordinal

_QUICK = "quick"
_PATIENT = "patient"
_FIRST_CONNECTION = {"window_ns": 1}
"""The leader needs its other connections to win an election."""


@scenario(
    "comeback",
    favoured=True,
    needs=("partition",),
    min_nodes=SMALLEST_CLUSTER,
    traits=(Trait.PRECISE, *INTRICATE),
    requires=Trait.ELECTIONS_VISIBLE,
)
def comeback(script: Script) -> Opening:
    """The leader leaves entries that it cannot commit. With five nodes, they can be on an ally too and still be lost.
    With three, that takes a rival that has led before, so the leader is usually replaced twice."""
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
    steps.bring_back(replacements, is_patient=pace == _PATIENT)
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
    """``LEADER`` is always the node that led first."""

    def __init__(self, script: Script) -> None:
        election = script.scene.election()
        assert election is not None
        self._script = script
        self._dice = script.dice
        self._election = election
        self._return = f"agent {LEADER} {election}"
        self._hop_ns = script.fix_message_delay()
        self._round_trip_ns = 2 * self._hop_ns
        self._limit_ns = script.election_limit_ns()

    def allies(self) -> list[str]:
        """As many followers as form a minority with the leader."""
        cluster = self._script.cluster
        return sample(self._dice.draw, cluster.followers, len(cluster.minority) - 1)

    def take_turns_with_rival(self) -> None:
        """A rival is elected, and cut off before it has sent anything, so the leader wins the next election. It gets a
        few round trips to repair a follower, and then makes room for the rival again."""
        self._until_election(LEADER, "partition", ISOLATE)
        replies_ns = self._hops_ns(tuning.PROTOCOL_HOPS)
        pause_ns = replies_ns + self._round_trip_ns
        absence: dict[str, Any] = {"on": self._election, "linger_ns": pause_ns}
        self._until_election(TRIGGER_NODE, "partition", ISOLATE, **absence)
        self._until_election(TRIGGER_NODE, "kill", after_ns=self._dice.moment_ns, **absence)
        self._withhold_replies(on=self._return, after_ns=replies_ns)
        kind = "pause" if self._script.scene.has("pause") else "partition"
        self._until_election(LEADER, kind, MUTE, on=self._return, after_ns=pause_ns)

    def mute(self, allies: list[str]) -> None:
        """The leader still hears the others, and so follows its successor at once."""
        self._withhold_replies(at_ns=self._round_trip_ns)
        mute_ns = 0 if allies else 2 * self._round_trip_ns
        self._until_election(group([LEADER, *allies]), "partition", MUTE, at_ns=mute_ns)

    def bring_back(self, replacements: int, *, is_patient: bool) -> None:
        """Soon after the successor's election, hold up all other nodes, so that the leader's timer expires first.

        The successor restarts, because it would go on leading after a short pause. The rest keep their connections.
        """
        script = self._script
        elections = 2 * replacements - 1
        trigger = f"{ordinal(elections)} {self._election}"
        when: dict[str, Any] = {"on": trigger, "after_ns": self._hops_ns(tuning.REPAIR_HOPS)}
        if is_patient:
            when["after_ns"] += self._dice.failover_ns
        script.add("kill", TRIGGER_NODE, LONG_HEAD_START if is_patient else HEAD_START, **when)
        paused = f"others:{LEADER}" if script.scene.has("kill") else group(script.cluster.followers)
        script.add(
            "pause", paused, self._dice.patience_ns if is_patient else BEYOND_FAILOVER, until=self._return, **when
        )

    def cut_off_after_return(self, returns: int) -> None:
        """Without a quorum, the leader can commit or answer only by mistake. The others then overrule it."""
        script = self._script
        trigger = f"{ordinal(returns)} {self._return}"
        side = group([LEADER, *self.allies()])
        self._until_election(side, "partition", ISOLATE, on=trigger, linger_ns=self._dice.time(BRIEF))
        script.probe(LEADER, self._dice.moment_ns, on=trigger)

    def _withhold_replies(self, **when: Any) -> None:
        release: dict[str, Any] = {"until": self._return, "linger_ns": self._dice.instant()}
        self._script.add(WITHHOLD, LEADER, WHOLE_EPISODE, params=_FIRST_CONNECTION, **when, **release)

    def _until_election(self, target: str, kind: str, shape: Parameters | None = None, **when: Any) -> None:
        self._script.take_away(target, self._limit_ns, kind, shape, until=self._election, **when)

    def _hops_ns(self, hops: tuple[float, float]) -> int:
        return int(self._hop_ns * self._dice.uniform(*hops))
