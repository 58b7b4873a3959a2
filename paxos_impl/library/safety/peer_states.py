"""PeerStates: replicas compare the fingerprints of their states, because many commands return nothing.

Rules
* Only attributes that **both nodes have** are compared, so an upgrade can add some. ``rollout.py`` checks those.
* A node that does not vote yet only listens, so newcomers with other code cannot outvote the members.
* A report travels as a ``Reply``.
"""

from collections.abc import Callable, Collection

import msgspec

from paxos_impl.library.safety.code import program_of
from paxos_impl.library.safety.fingerprints import Fingerprint
from paxos_impl.messages import Reply
from paxos_impl.runtime.component import Component
from paxos_impl.runtime.context import Context

STATE_REPORT = "state-report"
SLOTS_KEPT = 64


class _Report(msgspec.Struct, frozen=True, array_like=True):
    digest: str
    """The sender's ``Code.digest``."""
    votes: bool
    slot: int
    fingerprint: Fingerprint | None
    asks: bool
    """The sender wants the receiver's report of this slot."""


class PeerStates(Component):
    def __init__(
        self, context: Context, members: Callable[[], Collection[int]], on_difference: Callable[[int], None]
    ) -> None:
        super().__init__(context)
        self.agreed_slot: dict[int, int] = {}
        self.differences: dict[int, tuple[int, str]] = {}
        """Peer -> the first slot after which its state differed, and the path of the value."""
        self._members = members
        self._on_difference = on_difference
        self._digest = program_of(context).code.digest
        self.own: dict[int, Fingerprint] = {}
        self._theirs: dict[int, dict[int, Fingerprint]] = {}
        self._last_report: dict[int, _Report] = {}
        self._heard_ns: dict[int, int] = {}
        self._compared_slot: dict[int, int] = {}
        self._compared: dict[int, tuple[Fingerprint, Fingerprint]] = {}
        self.on_timer("states", self.ask_peers)

    def add_own(self, slot: int, fingerprint: Fingerprint) -> None:
        _remember(self.own, slot, fingerprint.abridged())
        for peer in self._peers():
            self._compare(peer, slot)
            self._report(peer, slot, asks=self._compared_slot.get(peer, 0) < slot)
        self.set_timer("states", self.config.election_timeout_ns)

    def ask_peers(self) -> None:
        """Reports can be lost, so repeat the latest until every peer has been compared."""
        slot = max(self.own, default=0)
        for peer in self._peers():
            if self.context.forgot or self._compared_slot.get(peer, 0) < slot:
                self._report(peer, slot, asks=True)
                self.set_timer("states", self.config.election_timeout_ns)

    def ask_all(self) -> None:
        for peer in self._peers():
            self._report(peer, max(self.own, default=0), asks=True)

    def on_report(self, source: int, message: Reply) -> None:
        if message.status != STATE_REPORT or source not in self._peers():
            return
        try:
            report = msgspec.msgpack.decode(message.result, type=_Report)
        except msgspec.DecodeError, TypeError:
            return
        if not report.votes or self._last_report.get(source, report).digest != report.digest:
            self._forget(source)
        self._last_report[source] = report
        self._heard_ns[source] = self.context.now_ns
        if report.votes and report.fingerprint is not None:
            _remember(self._theirs.setdefault(source, {}), report.slot, report.fingerprint)
            self._compare(source, report.slot)
        if report.asks:
            self._report(source, report.slot, asks=False)

    def has_other_code(self) -> bool:
        return any(report.digest != self._digest for report in self._last_reports())

    def has_reports(self) -> bool:
        return bool(self._last_reports())

    def all_run_other_code(self, since_ns: int) -> bool:
        """Whether the peers are a majority, and have all reported one other code since that time."""
        peers = self._peers()
        if len(peers) < 2 or any(self._heard_ns.get(peer, -1) < since_ns for peer in peers):
            return False
        reports = self._last_reports()
        digests = {report.digest for report in reports}
        return len(digests) == 1 and self._digest not in digests and all(report.votes for report in reports)

    def have_all_been_compared(self, since_slot: int) -> bool:
        return all(self._compared_slot.get(peer, 0) >= since_slot for peer in self._peers())

    def last_compared(self) -> list[tuple[Fingerprint, Fingerprint]]:
        """This node's state and each peer's, at the last slot at which both were known."""
        return [self._compared[peer] for peer in self._peers() if peer in self._compared_slot]

    def has_majority_for(self, since_slot: int) -> bool:
        agreeing = [peer for peer in self._peers() if self.agreed_slot.get(peer, 0) >= since_slot]
        return 1 + len(agreeing) > len(self._members()) // 2

    def is_confirmed(self, slot: int) -> bool:
        """Whether the voting members run the same code, or one has had the same state since this slot."""
        digests = {report.digest for report in self._last_reports() if report.votes}
        if digests == {self._digest} and not self.has_majority_against():
            return True
        return any(agreed >= slot and peer not in self.differences for peer, agreed in self.agreed_slot.items())

    def differing_members(self) -> list[int]:
        return [peer for peer in self._peers() if peer in self.differences]

    def cannot_be_in_majority(self) -> bool:
        members = len(self._members())
        return members - len(self.differing_members()) <= members // 2

    def has_majority_against(self) -> bool:
        """Whether a majority has shared one state that this node did not have."""
        peers = self.differing_members()
        for slot, own in self.own.items():
            reported = [self._theirs[peer][slot] for peer in peers if slot in self._theirs[peer]]
            others = [other for other in reported if own.differing_path(other)]
            for candidate in others:
                supporters = [other for other in others if not candidate.differing_path(other)]
                if len(supporters) > len(self._members()) // 2:
                    return True
        return False

    def _peers(self) -> list[int]:
        return sorted(member for member in self._members() if member != self.node)

    def _last_reports(self) -> list[_Report]:
        return [self._last_report[peer] for peer in self._peers() if peer in self._last_report]

    def _report(self, peer: int, slot: int, asks: bool) -> None:
        report = _Report(self._digest, not self.context.forgot, slot, self.own.get(slot), asks)
        self.send(peer, Reply(0, 0, STATE_REPORT, msgspec.msgpack.encode(report), self.node))

    def _forget(self, peer: int) -> None:
        """The peer has rebuilt its state."""
        self._theirs.pop(peer, None)
        self._compared_slot.pop(peer, None)
        self.differences.pop(peer, None)

    def _compare(self, peer: int, slot: int) -> None:
        theirs = self._theirs.get(peer, {}).get(slot)
        if theirs is None or slot not in self.own or slot < self._compared_slot.get(peer, 0):
            return
        self._compared_slot[peer] = slot
        self._compared[peer] = (self.own[slot], theirs)
        path = self.own[slot].differing_path(theirs)
        if path is None:
            self.agreed_slot[peer] = slot
            self.differences.pop(peer, None)
        elif peer not in self.differences:
            self.differences[peer] = (slot, path)
            self._on_difference(peer)


def _remember(by_slot: dict[int, Fingerprint], slot: int, fingerprint: Fingerprint) -> None:
    by_slot[slot] = fingerprint
    if len(by_slot) > SLOTS_KEPT:
        del by_slot[min(by_slot)]
