"""Planted bugs of nodes that have lost their disk."""

from __future__ import annotations

from functools import partial

from paxos_impl.acceptor import Acceptor
from paxos_impl.marker import Marker
from paxos_impl.messages import Accept, AnyMessage, Heartbeat, Prepare, PreVote
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposing.election import Election

bug = partial(mutant, paper="PML, 5.1", oracle="memory", seen_in="runs with lost disks", breaks="AD")


@bug(
    "S04",
    rule="a disk with neither marker nor log was lost",
    source="rethinkdb #5289; atlasdb #1504",
    oracle="promise, vote",
)
class LostDiskIsNew(Marker):
    """A node mistakes a lost disk for a new one, and votes again."""

    def is_lost(self, names: list[str]) -> bool:
        return False


@bug(
    "M10",
    rule="the marker says how far the log was durable",
    source="protocol-aware recovery (FAST 2018)",
    oracle="promise, vote",
    seen_in="runs with disk damage",
    difficulty="hard",
)
class MarkerNotCompared(Marker):
    """The log is not compared with the marker, so a damaged last record looks like a torn one."""

    def lacks(self, end: int) -> bool:
        return False


@bug(
    "M11",
    rule="the marker says how far the log was durable",
    oracle="promise, vote",
    seen_in="runs with disk damage",
    difficulty="hard",
)
class MarkerNeverUpdated(Marker):
    """The marker is written once and never again."""

    def note(self, durable: int) -> None:
        if self.durable == 0:
            super().note(durable)


@bug(
    "M12",
    rule="a log is truncated only if it ends before the marker's offset",
    breaks="P",
    difficulty="easy",
    seen_in="simulated, lockstep, free",
)
class CompleteLogSeemsTruncated(Marker):
    """A complete log is mistaken for a truncated one."""

    def lacks(self, end: int) -> bool:
        return 0 < end <= self.durable


@bug(
    "M13",
    rule="a node that lost its disk abstains, even after further restarts",
    oracle="promise, vote",
    difficulty="hard",
)
class DataLossNotRecorded(Marker):
    """After one more restart, a node forgets that it lost its disk."""

    def record_data_loss(self, why: str) -> None:
        self.forgot = why
        self.files.create(self.name)


@bug("M14", rule="a node that lost its disk abstains")
class PromisesWithoutMemory(Acceptor):
    """A node that lost its disk still promises."""

    def may_answer(self, message: AnyMessage) -> bool:
        return isinstance(message, Prepare)


@bug("M15", rule="a node that lost its disk abstains")
class VotesWithoutMemory(Acceptor):
    """A node that lost its disk still votes."""

    def may_answer(self, message: AnyMessage) -> bool:
        return isinstance(message, Accept | Heartbeat)


@bug("M16", rule="a node that lost its disk abstains", breaks="P")
class GrantsWithoutMemory(Acceptor):
    """A node that lost its disk still grants pre-votes."""

    def may_answer(self, message: AnyMessage) -> bool:
        return isinstance(message, PreVote)


@bug("M17", rule="a node that may have forgotten its ballots does not campaign", paper="PTP, 2.3", breaks="A")
class CampaignsAfterDataLoss(Election):
    """A node that lost its disk campaigns, and may reuse a ballot."""

    def may_campaign_after_data_loss(self) -> bool:
        return True
