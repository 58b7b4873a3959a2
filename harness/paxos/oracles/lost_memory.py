"""Lost memory: a node abstains (stops voting) if, and only if, disk damage may have erased its promises or votes.

Rules (Paxos Made Live 5.1)
* memory/takes-part: a node that has lost durable state neither promises nor votes, grants no pre-vote, and does not
  try to lead, not even after further restarts. The other nodes treat it as dead.
* memory/not-lost: no node reports lost memory unless a fault damaged its disk.

Assumptions about the events
* ``memory_lost`` is the first event of the incarnation, and ``recovered`` and ``recovered_round`` are then omitted. The
  other oracles keep the node's earlier promises and votes, since a dead node breaks no promise.
* ``disk_damaged`` says that a fault deleted or corrupted durable data. Without it only the first rule is checked.

A node that fails to *notice* the loss restarts without a promise or vote that it has sent. ``Promises``, ``Votes``
and ``AcceptorMemory`` report that.
"""

from harness.paxos.oracles.events import Unused
from harness.paxos.oracles.oracle import BaseOracle, Handler, Sink, show
from harness.record.rows import Ballot


class LostMemory(BaseOracle):
    """Tracks the agents that must abstain. ``Promises`` reports their promises and votes."""

    def __init__(self, sink: Sink) -> None:
        super().__init__(sink)
        self.lost: set[int] = set()
        self.damaged: set[int] = set()
        self.disk_handlers: dict[str, Handler] = {
            "disk_damaged": self.on_disk_damaged,
            "memory_lost": self.must_be_damaged,
        }
        """Additional handlers, for backends that report disk faults."""

    def on_memory_lost(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.lost.add(agent)

    def on_disk_damaged(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.damaged.add(agent)

    def must_be_damaged(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: str
    ) -> None:
        """A second handler of ``memory_lost``, which checks memory/not-lost."""
        symptom = extra
        if agent not in self.damaged:
            what = f"abstains because {symptom}, but no fault damaged its disk"
            self.sink.blame("memory/not-lost", agent, what, time_ns)

    def readmit(self, agent: int) -> None:
        """The agent has rejoined as a new member, and may take part again."""
        self.lost.discard(agent)

    def must_abstain(self, agent: int) -> bool:
        return agent in self.lost

    def took_part(self, agent: int, time_ns: int, ballot: Ballot, what: str) -> None:
        """Report a violation if an agent that must abstain took part in the protocol. ``what`` describes its action."""
        if self.must_abstain(agent):
            sentence = f"{what} {show(ballot)}, though it has forgotten what it promised and voted before"
            self.sink.blame("memory/takes-part", agent, sentence, time_ns, ballot=ballot)

    def on_prepare(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.took_part(agent, time_ns, ballot, "prepares")

    def on_told_pre_vote(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.took_part(agent, time_ns, ballot, "asks for pre-votes of")

    def on_told_grant(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.took_part(agent, time_ns, ballot, "grants a pre-vote of")

    def on_told_promise(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.took_part(agent, time_ns, ballot, "promises")
