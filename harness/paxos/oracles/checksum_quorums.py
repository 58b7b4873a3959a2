"""Checksum quorums: a learner relies on a snapshot only when a majority of the members has the same state.

Rules (Paxos Made Live 6.2)
* checksum/unconfirmed: if checksums are enabled, a learner uses a snapshot only when a majority has computed the same
  checksum after its slot. So damaged memory reaches neither a disk nor a peer.
* checksum/not-heard: a learner uses a snapshot only after it has received the snapshot's checksum from a majority of
  the members.
* checksum/still-doubts: a learner that suspects its state is damaged trusts it again once a majority of the members has
  confirmed its latest checksum.

Assumptions about the events
* ``checksum`` means that a checksum was computed, and ``snapshot`` that a snapshot is in use.
* The last two rules need ``heard_checksum`` (a checksum was received). Its ``extra`` is (sender, checksum), and its
  ``value`` says whether the sender is still in the same incarnation.
* A learner may lag behind a membership change. So a snapshot needs a majority of at least one membership that the
  learner may consider current, and checksum/still-doubts needs a majority of all of them.
* A node that has lost its disk takes unconfirmed snapshots until its next restart as a member.
"""

from collections import defaultdict
from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from harness.paxos.oracles.electorate import Electorate, Term
from harness.paxos.oracles.events import Checksum, HeardChecksum, LastSlot, Unused
from harness.paxos.oracles.oracle import BaseOracle, Sink


class _Confirmation(NamedTuple):
    time_ns: int
    slot: int


class _LearnerView(msgspec.Struct):
    """What one incarnation of a learner knows about checksums."""

    own: dict[int, int] = {}
    """The learner's own checksum after each slot."""
    received: dict[tuple[int, int | None], int] = {}
    """For each (slot, checksum), a bitmask of the agents that sent it."""
    latest: int = 0
    """The highest slot with a checksum. The learner may have dropped the checksums of earlier slots."""
    agree: int = 0
    """A bitmask of the agents that agree on the checksum for ``latest``.

    These are the learner, and the agents that have sent a matching checksum since it computed its own. It is 0 while
    the learner has none of its own to compare with.
    """
    doubts: bool = False
    confirmed: _Confirmation | None = None
    """When a majority confirmed the state, so that the learner should trust it again."""
    lost_memory: bool = False


class Comparisons(BaseOracle):
    """Checks checksum/not-heard and checksum/still-doubts, from the checksums that each learner has received."""

    def __init__(self, sink: Sink, electorate: Electorate, learners: Sequence[int]) -> None:
        super().__init__(
            sink, state_trusted=self.on_doubt_over, state_damaged=self.on_doubt_over, installed=self.on_doubt_over
        )
        self.electorate = electorate
        self.learners = Term(first=0, bits=sum(1 << learner for learner in learners), quorum=len(learners) // 2 + 1)
        """The membership that compares checksums if the learners are separate processes. It never changes."""
        self.views: defaultdict[tuple[int, int], _LearnerView] = defaultdict(_LearnerView)
        """Each learner's view, keyed by (agent, incarnation)."""
        self.sees_messages = False

    def _majorities(self, slot: int, agents: int) -> list[bool]:
        """Whether the bitmask ``agents`` is a majority, for each membership that a learner at ``slot`` may use."""
        # The learner has applied the changes up to ``slot``, and these are in force ``window`` slots later.
        oldest = self.electorate.at(slot + self.electorate.window)
        colocated = oldest.bits & self.learners.bits
        terms = [self.learners]
        if colocated:
            terms = [term for term in self.electorate.terms if term.first >= oldest.first]
        return [(agents & term.bits).bit_count() >= term.quorum for term in terms]

    def on_memory_lost(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.views[agent, inc].lost_memory = True

    def on_checksum(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: int, value: Unused, extra: Checksum
    ) -> None:
        view = self.views[agent, inc]
        self._check_doubt_ended(agent, time_ns, view)
        checksum = extra
        view.own[slot] = checksum
        if slot >= view.latest:
            view.latest = slot
            view.agree = 1 << agent
        else:
            view.agree = 0

    def on_heard_checksum(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: int, value: bool, extra: HeardChecksum
    ) -> None:
        self.sees_messages = True
        view = self.views[agent, inc]
        sender, checksum = extra
        sender_is_current = value
        self._check_doubt_ended(agent, time_ns, view)
        view.received[slot, checksum] = view.received.get((slot, checksum), 0) | 1 << sender
        if slot > view.latest:
            view.latest = slot
            view.agree = 0
        elif view.agree and sender_is_current and slot == view.latest and checksum == view.own[slot]:
            view.agree |= 1 << sender
            if view.doubts and all(self._majorities(slot, view.agree)):
                view.confirmed = _Confirmation(time_ns, slot)

    def on_state_doubted(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.views[agent, inc].doubts = True

    def on_doubt_over(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        view = self.views[agent, inc]
        view.doubts = False
        view.confirmed = None
        view.agree = 0

    def _check_doubt_ended(self, agent: int, time_ns: int, view: _LearnerView) -> None:
        """A doubt must end in the step that confirms the state. A confirmation from an earlier step was ignored."""
        if view.confirmed is not None and time_ns > view.confirmed.time_ns:
            slot = view.confirmed.slot
            view.confirmed = None
            what = (
                "still treats its state as unverified, though a majority has sent it the same checksum after slot "
                f"{slot}"
            )
            self.sink.blame("checksum/still-doubts", agent, what, time_ns, slot)

    def on_snapshot(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: Unused
    ) -> None:
        view = self.views[agent, inc]
        matching = view.received.get((slot, view.own.get(slot)), 0) | 1 << agent
        if self.sees_messages and not view.lost_memory and not any(self._majorities(slot, matching)):
            why = "no majority of the members has sent it the same checksum"
            what = f"relies on its snapshot of slot {slot}, but {why}"
            self.sink.blame("checksum/not-heard", agent, what, time_ns, slot)


class ConfirmedSnapshots(BaseOracle):
    """Checks checksum/unconfirmed, from the checksums that the learners have computed."""

    def __init__(self, sink: Sink, electorate: Electorate, learners: Sequence[int]) -> None:
        super().__init__(sink)
        self.electorate = electorate
        self.learners = learners
        self.own: dict[tuple[int, int], int] = {}
        """(slot, learner) -> its checksum."""
        self.matching: dict[tuple[int, int | None], set[int]] = {}
        """(slot, checksum) -> the learners that computed it."""
        self.excused: set[tuple[int, int]] = set()
        """(agent, incarnation) of the learners that lost their disks."""

    def on_memory_lost(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.excused.add((agent, inc))

    def on_checksum(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: int, value: Unused, extra: Checksum
    ) -> None:
        checksum = extra
        self.own[slot, agent] = checksum
        self.matching.setdefault((slot, checksum), set()).add(agent)

    def on_snapshot(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: Unused
    ) -> None:
        checksum = self.own.get((slot, agent))
        matching = len(self.matching.get((slot, checksum), ()))
        # The learner may use any of the memberships, so only the smallest majority is required.
        needed = min(len(self.learners) // 2 + 1, *(term.quorum for term in self.electorate.terms))
        if matching < needed and (agent, inc) not in self.excused:
            what = (
                f"relies on its snapshot of slot {slot}, whose checksum only {matching} learners have computed; a "
                f"majority is {needed}"
            )
            self.sink.blame("checksum/unconfirmed", agent, what, time_ns, slot)
