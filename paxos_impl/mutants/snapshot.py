"""Planted bugs of snapshots and checkpoints: their content, durability and transfer."""

from functools import partial

import msgspec

from paxos_impl.learner import Learner
from paxos_impl.learning.applier import Applier
from paxos_impl.learning.fetcher import SnapshotFetcher
from paxos_impl.learning.server import CatchUpServer
from paxos_impl.learning.snapshots import Snapshots
from paxos_impl.mutants.registry import mutant
from paxos_impl.state.kv import KeyValueStore
from paxos_impl.state.sessions import Session, StateImage, StateMachine
from paxos_impl.storage.log import Log

# Decorators with this file's defaults. `registry.mutant` explains their arguments and abbreviations.
bug = partial(mutant, paper="PML, 5.5", oracle="decision", breaks="R")
harmless = partial(bug, breaks="", oracle="")
install_bug = partial(bug, rule="installing a snapshot replaces the whole state")
sessions_bug = partial(bug, rule="sessions are part of every snapshot", paper="Ongaro's thesis, 6.3")


@sessions_bug(
    "C03", paper="Ongaro's thesis, 6.3; PML, 5.5", breaks="X", source="atomix PR 1101", oracle="exactly-once, decision"
)
class SnapshotWithoutSessions(StateMachine):
    """Snapshots omit the sessions."""

    def image(self, slot: int, outcomes: int) -> bytes:
        return msgspec.msgpack.encode(StateImage(slot, outcomes, self.store.snapshot(), {}))


@bug(
    "S07",
    rule="a checkpoint's content is synced before its name",
    paper="All File Systems Are Not Created Equal (OSDI 2014)",
    breaks="D",
    source="NoKV #138; hashicorp/consul #3362",
    oracle="crash",
    seen_in="runs with power cuts",
)
class NameBeforeContent(Log):
    """The checkpoint is renamed before its content is synced."""

    def checkpoint_order(self) -> list[str]:
        return ["rename", "sync_name", "cut"]


@bug(
    "S08",
    rule="a checkpoint is durable before old segments are deleted",
    breaks="D",
    oracle="vote, promise",
    seen_in="runs with kills",
)
class CompactsBeforeCheckpoint(Log):
    """The log is compacted before the checkpoint is durable."""

    def checkpoint_order(self) -> list[str]:
        return ["cut", "sync_content", "rename", "sync_name"]


@harmless(
    "S27",
    rule="a checkpoint is durable before old segments are deleted",
    paper="All File Systems Are Not Created Equal (OSDI 2014)",
    equivalent="changes of a directory reach the disk in order: old segments are gone only if the new name exists",
)
class CompactsBeforeNameSync(Log):
    """The old segments are deleted before the checkpoint's name is synced."""

    def checkpoint_order(self) -> list[str]:
        return ["sync_content", "rename", "cut", "sync_name"]


@bug("N01", rule="a snapshot covers exactly the slots that it claims", breaks="XI", source="d-engine #418")
class SnapshotSlotTooLow(Applier):
    """A snapshot claims one slot less than it holds."""

    def snapshot_content(self) -> bytes:
        return self.machine.image(self.applied - 1, self.outcomes)


@bug("N02", rule="a snapshot covers exactly the slots that it claims", breaks="XI")
class SnapshotSlotTooHigh(Applier):
    """A snapshot claims one slot more than it holds."""

    def snapshot_content(self) -> bytes:
        return self.machine.image(self.applied + 1, self.outcomes)


@bug("N03", rule="only a newer snapshot is installed", breaks="DR", source="openraft PR 543; etcd PR 1763")
class InstallsOlderSnapshot(SnapshotFetcher):
    """An older snapshot is installed over newer state."""

    def may_install(self, slot: int) -> bool:
        return True


@install_bug("N04", source="jgroups-raft #301")
class MergesSessions(StateMachine):
    """Installing a snapshot merges its sessions into the existing ones."""

    def restore(self, data: bytes) -> StateImage:
        before = self.sessions
        image = super().restore(data)
        self.sessions = before | self.sessions
        return image


@install_bug("N07", source="nodedb #162")
class DataNotLoaded(KeyValueStore):
    """Installing a snapshot advances the applied slot, but does not load the data."""

    def restore(self, snapshot: dict[str, object]) -> None:
        pass


@bug("N08", rule="all pages come from one snapshot of one peer", oracle="decision, crash")
class MixesPagesOfTwoSnapshots(SnapshotFetcher):
    """Pages of two snapshots are combined."""

    def same_snapshot(self, source: int, slot: int) -> bool:
        return self.pages_of != (-1, 0)  # any transfer is in progress


@bug("N09", rule="only durable snapshots count", breaks="D", oracle="decision, liveness", deployments="collapsed")
class CompactsBeforeDurable(Snapshots):
    """Values are compacted as soon as a snapshot is taken, before it is durable."""

    def take_snapshot(self) -> None:
        super().take_snapshot()
        self.durable_slot = self.slot
        self.chosen.cut(self.slot)


@bug("N10", rule="a snapshot replaces compacted values", breaks="P", oracle="liveness")
class NeverSendsSnapshots(CatchUpServer):
    """A learner that lags behind the compaction point gets no snapshot."""

    def send_page(self, target: int, slot: int, page: int) -> None:
        pass


@bug("N11", rule="slots are applied in order")
class SkipsSlotsAfterSnapshot(Learner):
    """Values learned above an installed snapshot are treated as applied."""

    def restore(self, data: bytes) -> None:
        super().restore(data)
        self.applier.applied = self.chosen.learned


@install_bug("N12")
class RestoresKnownKeys(KeyValueStore):
    """A restored store keeps only the keys it had before."""

    def restore(self, snapshot: dict[str, object]) -> None:
        known = self.data
        super().restore({key: value for key, value in snapshot.items() if not known or key in known})


@bug("N13", rule="a snapshot holds the whole state", breaks="RL")
class SnapshotWithoutTombstones(KeyValueStore):
    """Snapshots omit tombstones."""

    def snapshot(self) -> dict[str, object]:
        return {key: value for key, value in super().snapshot().items() if not isinstance(value, dict)}


@sessions_bug("N14")
class SnapshotSortsSessions(StateMachine):
    """Snapshots sort the sessions, which loses their eviction order."""

    def image(self, slot: int, outcomes: int) -> bytes:
        return msgspec.msgpack.encode(
            StateImage(slot, outcomes, self.store.snapshot(), dict(sorted(self.sessions.items())))
        )


@sessions_bug("N15", breaks="LX")
class SnapshotWithoutResults(StateMachine):
    """Snapshots keep sessions without their results."""

    def image(self, slot: int, outcomes: int) -> bytes:
        bare = {client: Session(one.id, one.seq, None) for client, one in self.sessions.items()}
        return msgspec.msgpack.encode(StateImage(slot, outcomes, self.store.snapshot(), bare))


@bug("N16", rule="pages are joined in order of their numbers", oracle="decision, crash")
class JoinsPagesInArrivalOrder(SnapshotFetcher):
    """The pages of a snapshot are joined in order of arrival."""

    def assemble(self, pages: int) -> bytes:
        return b"".join(self.pages.values())


@harmless(
    "NQ1",
    rule="installing a snapshot replaces the whole state",
    source="jgroups-raft #301",
    equivalent="a delete leaves a tombstone, so the newer snapshot has every existing key",
)
class MergesKeys(KeyValueStore):
    """Installing a snapshot merges its keys into the existing ones."""

    def restore(self, snapshot: dict[str, object]) -> None:
        super().restore({**self.data, **snapshot})


@harmless(
    "NQ3",
    rule="only a few pages are requested at a time",
    equivalent="pages are joined by number, in whatever order they arrive",
)
class RequestsAllPages(SnapshotFetcher):
    """All missing pages of a snapshot are requested at once."""

    def pages_to_fetch(self, pages: int) -> list[int]:
        return [page for page in range(pages) if page not in self.pages]
