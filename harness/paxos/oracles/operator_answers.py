"""Answers to operators: after ``ok``, it is safe to switch off the agent that was removed.

Rules
* members/wrong-answer: an operator gets ``ok`` only if the requested members were in force at some time since it first
  asked (Ongaro's thesis 4.1).
* members/answered-early: ``ok`` also needs a quorum of the new members to have applied all slots before the change took
  effect. Otherwise they still depend on the old members.

Assumptions about the events
* Nothing is checked unless the operator's requests (``heard_change``) and the replies (``told_change``) are reported.
  Their ``extra`` is (client, seq).
* A membership is in force once any agent has applied every slot before the first slot that it governs.
"""

from collections.abc import Mapping
from typing import Any

from harness.paxos.oracles.electorate import Electorate, Term
from harness.paxos.oracles.oracle import BaseOracle, Sink


class OperatorAnswers(BaseOracle):
    def __init__(self, sink: Sink, electorate: Electorate, applied: Mapping[int, int]) -> None:
        """``applied``: agent -> the highest slot that its state has ever covered. Maintained by ``MemberChanges``."""
        super().__init__(sink)
        self.electorate = electorate
        self.open_slot = 1
        self.requests: dict[tuple[int, int], tuple[int, int, int]] = {}
        """(client, seq) -> (node to add, node to remove, first open slot when the request first arrived)."""
        self.applied = applied

    def on_first_applied(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        self.open_slot = max(self.open_slot, slot + 1)

    def _is_caught_up(self, term: Term) -> bool:
        return sum(self.applied.get(member, 0) >= term.first - 1 for member in term.agents) >= term.quorum

    def on_heard_change(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        """``value``: (node to add, node to remove); -1 means none."""
        add, remove = value
        self.requests.setdefault(extra, (add, remove, self.open_slot))

    def on_told_change(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        """``value``: the status."""
        if value != "ok" or extra not in self.requests:
            return
        add, remove, since = self.requests[extra]
        later = [one for one in self.electorate.terms if since < one.first <= self.open_slot]
        terms = [self.electorate.at(since), *later]
        with_added = [term for term in terms if add < 0 or add in term.agents]
        wanted = [term for term in with_added if remove not in term.agents]
        if not wanted:
            name = self.sink.name
            members = terms[-1].agents
            claim = f"{name(remove)} is not a member" if remove in members else f"{name(add)} is a member"
            what = f"tells an operator that {claim}, but the members in force are {', '.join(map(name, members))}"
            self.sink.blame("members/wrong-answer", agent, what, time_ns, self.open_slot)
        elif not any(map(self._is_caught_up, wanted)):
            what = f"tells an operator ok before a quorum of the new members has applied slot {wanted[-1].first - 1}"
            self.sink.blame("members/answered-early", agent, what, time_ns, wanted[-1].first)
