"""Planted bugs in detecting corrupted memory, for which replicas compare checksums of their states."""

from collections import Counter
from collections.abc import Iterable, Mapping
from functools import partial
from typing import Any

from paxos_impl.extensions.checksums import Checksums
from paxos_impl.extensions.own_decrees import OwnDecrees
from paxos_impl.learner import Learner
from paxos_impl.learning.snapshots import Snapshots
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposing.leadership import Leadership
from paxos_impl.state.sessions import StateMachine

SEEN = "simulated, lockstep with damaged memory"

# Decorators with this file's defaults. `registry.mutant` explains their arguments and abbreviations.
bug = partial(mutant, paper="PML, 6.2", oracle="checksum", seen_in=SEEN, breaks="R")
false_alarm_bug = partial(bug, breaks="P", seen_in="simulated, lockstep")


@bug("K01", rule="the checksum covers everything in a snapshot")
class ChecksumOmitsSessions(StateMachine):
    """The checksum omits the sessions."""

    def checksum_of_rest(self, outcomes: int) -> int:
        return outcomes


@false_alarm_bug("K02", rule="equal states have equal checksums")
class ChecksumDependsOnWriteOrder(StateMachine):
    """The checksum depends on the order in which keys were written."""

    def checksum_of(self, entries: Iterable[tuple[str, Any]]) -> int:
        return super().checksum_of(enumerate(entries))  # type: ignore[arg-type]


@false_alarm_bug("K03", rule="all replicas compute the checksum at the same slot")
class ChecksumsLaterSlot(Checksums):
    """The checksum is computed later than the slot of the log entry (decree) that requests it."""

    def begin_checksum(self) -> None:
        if "checksum" not in self.context.timers:
            self.context.timer_handlers["checksum"] = super().begin_checksum
            self.set_timer("checksum", self.config.heartbeat_ns // 4)


@false_alarm_bug("K04", rule="only checksums of the same slot are compared")
class ComparesChecksumsOfOtherSlots(Checksums):
    """A peer's checksum counts for the latest slot, whichever slot it names."""

    def note_checksum(self, learner: int, slot: int, checksum: int) -> None:
        super().note_checksum(learner, max(slot, self.undecided), checksum)


@bug("K05", rule="a state is damaged only if it differs from the majority's", breaks="P")
class OneMismatchMeansDamage(Checksums):
    """A replica considers its state damaged as soon as one peer's checksum differs."""

    def agreed_by_majority(self, told: Mapping[int, int]) -> int | None:
        others = [checksum for learner, checksum in told.items() if learner != self.node]
        return next((one for one in others if one != told.get(self.node)), super().agreed_by_majority(told))


@bug("K06", rule="a damaged replica answers no client", breaks="L")
class DamagedReplicaAnswers(Checksums):
    """A replica keeps answering clients although it knows that its state is damaged."""

    def is_sound(self) -> bool:
        return True


@bug("K07", rule="a damaged replica does not lead", breaks="L", deployments="collapsed")
class DamagedReplicaLeads(Leadership):
    """A leader keeps leading although it knows that its state is damaged."""

    def may_lead(self) -> bool:
        return True


@bug("K08", rule="a snapshot is used when a majority has confirmed its checksum", oracle="decision, checksum")
class UsesUnconfirmedSnapshot(Snapshots):
    """A snapshot is used before it is confirmed, so damage reaches the disk and the peers."""

    def is_usable(self, slot: int) -> bool:
        return True


@bug("K09", rule="a damaged replica fetches the state from its peers", oracle="checksum, decision")
class RepairedFromItself(Learner):
    """A damaged state is kept, and only later values are fetched from peers."""

    def discard_state(self) -> None:
        damaged, sessions = dict(self.machine.store.data), self.machine.sessions
        super().discard_state()
        self.machine.store.data, self.machine.sessions = damaged, sessions


@bug("K10", rule="checksum decrees are periodic")
class OnlyOneChecksumDecree(OwnDecrees):
    """A leader proposes only one checksum decree."""

    def is_checksum_due(self, slot: int) -> bool:
        return not self.checksum_asked and not self.local.last_checksum() and super().is_checksum_due(slot)


@bug("K11", rule="a majority of all replicas confirms a state", oracle="decision, checksum")
class MajorityOfReplies(Checksums):
    """A majority of the checksums received suffices, so a replica can confirm itself."""

    def agreed_by_majority(self, told: Mapping[int, int]) -> int | None:
        checksum, count = Counter(told.values()).most_common(1)[0]
        return checksum if count > len(told) // 2 else None


@bug("K12", rule="a repair invalidates the old checksums", breaks="P")
class KeepsOldChecksums(Learner):
    """After a repair, the old checksums count for the new state."""

    def forget_checksums(self) -> None:
        self.scans.summing = None
