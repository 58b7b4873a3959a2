"""Answers to operators: after ``ok``, it is safe to switch off the node that was removed.

Rules
* members/wrong-answer: an operator gets ``ok`` only if the requested members were in force at some time since it first
  asked (Ongaro's thesis 4.1).
* members/answered-early: an operator gets ``ok`` for a membership change only when a quorum of the new members has
  applied all slots that precede the change. Otherwise they still depend on the old members.

Assumptions about the events
* Nothing is checked unless the operator's requests (``heard_change``) and the replies (``told_change``) are reported.
  Their ``extra`` is (client, seq).
* A membership is in force once any node has applied every slot before the first slot that it governs.
"""

from collections.abc import Mapping
from typing import NamedTuple

from harness.paxos.oracles.electorate import Electorate, Term
from harness.paxos.oracles.events import MemberChange, RequestId, Status, Unused
from harness.paxos.oracles.oracle import BaseOracle, Sink
from paxos_impl.messages import NO_NODE


class _Request(NamedTuple):
    """An operator's request. Either ``add`` or ``remove`` may be ``NO_NODE``."""

    add: int
    remove: int
    arrived_at: int
    """The first open slot when the request first arrived."""

    def is_met_by(self, term: Term) -> bool:
        is_added = self.add == NO_NODE or self.add in term.agents
        return is_added and self.remove not in term.agents


class OperatorAnswers(BaseOracle):
    def __init__(self, sink: Sink, electorate: Electorate, applied: Mapping[int, int]) -> None:
        """``applied``: agent -> the highest slot that its state has ever covered. Maintained by ``MemberChanges``."""
        super().__init__(sink)
        self.electorate = electorate
        self.open_slot = 1
        """The first slot that no agent has applied."""
        self.requests: dict[tuple[int, int], _Request] = {}
        """Keyed by (client, seq)."""
        self.applied = applied

    def on_first_applied(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: int, value: Unused, extra: Unused
    ) -> None:
        self.open_slot = max(self.open_slot, slot + 1)

    def _is_caught_up(self, term: Term) -> bool:
        return sum(self.applied.get(member, 0) >= term.first - 1 for member in term.agents) >= term.quorum

    def on_heard_change(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: MemberChange, extra: RequestId
    ) -> None:
        request_id = extra
        add, remove = value
        self.requests.setdefault(request_id, _Request(add, remove, self.open_slot))

    def on_told_change(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Status, extra: RequestId
    ) -> None:
        request_id = extra
        status = value
        request = self.requests.get(request_id)
        if status != "ok" or request is None:
            return
        later = [term for term in self.electorate.terms if request.arrived_at < term.first <= self.open_slot]
        terms = [self.electorate.at(request.arrived_at), *later]  # all that have been in force since it arrived
        wanted = [term for term in terms if request.is_met_by(term)]
        if not wanted:
            name = self.sink.name
            members = terms[-1].agents
            if request.remove in members:
                claim = f"{name(request.remove)} is not a member"
            else:
                claim = f"{name(request.add)} is a member"
            what = f"tells an operator that {claim}, but the members in force are {', '.join(map(name, members))}"
            self.sink.blame("members/wrong-answer", agent, what, time_ns, self.open_slot)
        elif not any(map(self._is_caught_up, wanted)):
            what = f"tells an operator ok before a quorum of the new members has applied slot {wanted[-1].first - 1}"
            self.sink.blame("members/answered-early", agent, what, time_ns, wanted[-1].first)
