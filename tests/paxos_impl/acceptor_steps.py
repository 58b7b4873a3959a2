"""Named steps for scenarios with one acceptor. The test plays its peers, and sees only the messages that it sends."""

from typing import Any

from paxos_impl.messages import Accept, AnyMessage, Ballot, Heartbeat, Learn, Prepare, Value
from tests.paxos_impl.conftest import HandCluster, Packet

NODE = 2
"""The acceptor under test. Nodes 0 and 1 can be proposers in both deployments."""
WAYS_TO_CRASH = ("killed", "lost", "torn", "garbled", "scattered", "kept")
"""SIGKILL, and what a power cut can do to unsynced writes."""


def ballot(round: int, node: int = 0) -> Ballot:
    return (round, node)


class AcceptorSteps:
    """A message comes from the node that owns its ballot. Each step ends with a sync, unless ``syncs`` is false."""

    def __init__(self, cluster: HandCluster, *, syncs: bool = True) -> None:
        self.cluster = cluster
        self._syncs = syncs
        cluster.start(NODE)

    def prepare(self, ballot: Ballot, *, from_slot: int = 1) -> Any:
        """Phase 1a. Returns the reply, or None."""
        return self._ask(ballot, Prepare(ballot, from_slot))

    def accept(self, ballot: Ballot, *, slot: int, value: Value) -> Any:
        """Phase 2a. Returns the reply, or None."""
        return self._ask(ballot, Accept(ballot, slot, value, commit=0))

    def heartbeat(self, ballot: Ballot, *, beat: int, commit: int, stable: int) -> None:
        self._ask(ballot, Heartbeat(ballot, beat, commit, stable))

    def learn(self, *values: Value) -> None:
        """A peer reports that these values were chosen in slots 1, 2, and so on. Co-located roles only."""
        self._deliver(0, Learn(slot=1, values=values, commit=len(values)))

    def sync(self) -> None:
        self.cluster.sync(NODE)

    def crash_and_restart(self, how: str = "lost") -> None:
        if how == "killed":
            self.cluster.kill(NODE)
        else:
            self.cluster.power_cut(NODE, mode=how)
        self.cluster.start(NODE)

    def take_sent(self) -> list[tuple[int, AnyMessage]]:
        """(target, message) for all that the acceptor has sent since the last call."""
        return [(packet.target, packet.message) for packet in self.cluster.lose(source=NODE)]

    def files(self) -> list[str]:
        return list(self.cluster.disks[NODE].names())

    def _ask(self, ballot: Ballot, message: AnyMessage) -> Any:
        _, proposer = ballot
        earlier = len(self.cluster.wire)
        self._deliver(proposer, message)
        replies = [packet.message for packet in self.cluster.wire[earlier:] if packet.target == proposer]
        assert len(replies) <= 1, replies
        return replies[0] if replies else None

    def _deliver(self, source: int, message: AnyMessage) -> None:
        self.cluster.inject(Packet(source=source, incarnation=1, target=NODE, message=message), sync=self._syncs)
