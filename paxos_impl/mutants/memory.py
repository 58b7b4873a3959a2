"""Planted bugs in handling the loss of a disk. A node detects it with a marker file, and must then stop voting."""

from functools import partial

from paxos_impl.acceptor import Acceptor
from paxos_impl.messages import Accept, AnyMessage, Heartbeat, Prepare, PreVote
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposing.election import Election
from paxos_impl.storage.marker import Marker

# Decorators with this file's defaults. `registry.mutant` explains their arguments and abbreviations.
bug = partial(mutant, paper="PML, 5.1", oracle="memory", seen_in="runs with lost disks", breaks="AD")
detection_bug = partial(bug, oracle="promise, vote")
marker_bug = partial(detection_bug, rule="the marker records the durable offset", seen_in="runs with disk damage")
abstention_bug = partial(bug, rule="a node that lost its disk abstains")


@detection_bug("S04", rule="an empty disk means data loss", source="rethinkdb #5289; atlasdb #1504")
class LostDiskIsNew(Marker):
    """A node mistakes a lost disk for a new one, and votes again."""

    def is_lost(self, names: list[str]) -> bool:
        return False


@marker_bug("M10", source="protocol-aware recovery (FAST 2018)")
class MarkerNotCompared(Marker):
    """The log is not compared with the marker, so a damaged last record looks like a torn one."""

    def is_log_truncated(self, end: int) -> bool:
        return False


@marker_bug("M11")
class MarkerNeverUpdated(Marker):
    """The marker is written once and never again."""

    def note(self, durable: int) -> None:
        if self.durable == 0:
            super().note(durable)


@bug("M12", rule="an intact log is not reported as data loss", breaks="P", seen_in="simulated, lockstep, free")
class CompleteLogSeemsTruncated(Marker):
    """A complete log is mistaken for a truncated one."""

    def is_log_truncated(self, end: int) -> bool:
        return 0 < end <= self.durable


@detection_bug("M13", rule="data loss is remembered across restarts")
class DataLossNotRecorded(Marker):
    """After one more restart, a node forgets that it lost its disk."""

    def record_data_loss(self, why: str) -> None:
        self.forgot = why
        self.files.create(self.name)


@abstention_bug("M14")
class PromisesAfterDataLoss(Acceptor):
    """A node that lost its disk still promises."""

    def may_answer(self, message: AnyMessage) -> bool:
        return isinstance(message, Prepare)


@abstention_bug("M15")
class VotesAfterDataLoss(Acceptor):
    """A node that lost its disk still votes."""

    def may_answer(self, message: AnyMessage) -> bool:
        return isinstance(message, Accept | Heartbeat)


@abstention_bug("M16", breaks="P")
class GrantsPreVoteAfterDataLoss(Acceptor):
    """A node that lost its disk still grants pre-votes."""

    def may_answer(self, message: AnyMessage) -> bool:
        return isinstance(message, PreVote)


@bug("M17", rule="a node that may have forgotten its ballots does not campaign", paper="PTP, 2.3", breaks="A")
class CampaignsAfterDataLoss(Election):
    """A node that lost its disk campaigns, and may reuse a ballot."""

    def may_campaign_after_data_loss(self) -> bool:
        return True
