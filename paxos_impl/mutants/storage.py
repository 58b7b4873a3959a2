"""Planted bugs of the log, recovery, and the send barrier (``Gate``), which holds messages until the log is synced."""

from functools import partial

from paxos_impl.messages import Accepted, AnyMessage, Heartbeat, Prepare, Promise, Reply, Vote
from paxos_impl.mutants.registry import mutant
from paxos_impl.storage.gate import Gate
from paxos_impl.storage.log import AnyRecord, Checkpoint, Log

# Decorators with this file's defaults. `registry.mutant` explains their arguments and abbreviations.
bug = partial(mutant, paper="PML, 4.1", seen_in="runs with power cuts", breaks="AD")
barrier_bug = partial(bug, rule="a message waits for the sync that it relies on")
damage_bug = partial(bug, paper="PML, 5.1", oracle="vote, promise", seen_in="runs with disk damage")
file_system_bug = partial(bug, paper="All File Systems Are Not Created Equal (OSDI 2014)")


@barrier_bug("A03", source="PySyncObj #84; efficient/epaxos #28", oracle="vote, promise, durability")
class AnswerBeforeSync(Gate):
    """Messages are sent before the sync that they rely on."""

    def may_leave(self, message: AnyMessage, offset: int) -> bool:
        return True


@bug("A13", rule="duplicates wait for the sync too", source="cocagne/paxos (reproduced)", oracle="vote, promise")
class DuplicateBeforeSync(Gate):
    """A repeated answer is sent at once, even if the first one still waits for a sync."""

    def may_leave(self, message: AnyMessage, offset: int) -> bool:
        waits = isinstance(message, (Promise, Accepted)) and any(message == held for _, _, held in self.held)
        return waits or super().may_leave(message, offset)


@barrier_bug("S20", oracle="vote, durability")
class AcceptedBeforeSync(Gate):
    """Votes are sent before they are durable."""

    def may_leave(self, message: AnyMessage, offset: int) -> bool:
        return isinstance(message, Accepted) or super().may_leave(message, offset)


@barrier_bug("S21", paper="PTP, 2.3", breaks="A", oracle="promise")
class PromiseBeforeSync(Gate):
    """Promises are sent before they are durable."""

    def may_leave(self, message: AnyMessage, offset: int) -> bool:
        return isinstance(message, Promise) or super().may_leave(message, offset)


@bug(
    "S22",
    rule="a round is durable before its Prepare is sent",
    paper="PTP, 2.3",
    breaks="A",
    oracle="ballot",
    deployments="classic",
)
class PrepareBeforeSync(Gate):
    """A Prepare is sent before its round is durable."""

    def may_leave(self, message: AnyMessage, offset: int) -> bool:
        return isinstance(message, Prepare) or super().may_leave(message, offset)


@bug(
    "A15",
    rule="no message relies on a record that could not be written",
    paper="PML, 5.1",
    source="cockroach #37102; rostam #94",
    oracle="vote, crash",
    seen_in="runs with full disks",
)
class SwallowsWriteError(Log):
    """A write error is swallowed."""

    def on_failed_append(self, name: str, error: OSError) -> None:
        pass


@damage_bug(
    "S02",
    rule="damage in synced data is corruption",
    paper="PML, 5.1; protocol-aware recovery (FAST 2018)",
    breaks="DA",
)
class TruncatesAtDamage(Log):
    """A damaged record in the middle is mistaken for a torn tail, so the rest is truncated."""

    def on_bad_record(self, name: str, position: int, bad: int, known: int) -> None:
        pass


@damage_bug("S03", rule="a record is valid only if its checksum matches", breaks="AR", oracle="vote, decision")
class ChecksumNotCompared(Log):
    """Checksums are stored and never compared."""

    def is_intact(self, payload: bytes, crc: int, offset: int, durable: int) -> bool:
        return True


@bug(
    "S06",
    rule="a failed sync is never retried or trusted",
    paper="Can Applications Recover from fsync Failures? (ATC 2020)",
    breaks="D",
    source="cockroach #37102",
    oracle="vote, crash",
    seen_in="runs with sync errors",
)
class TrustsFailedSync(Log):
    """A failed sync counts as done."""

    def on_failed_sync(self, error: OSError) -> None:
        pass


@bug(
    "S10",
    rule="a sync covers only earlier writes",
    breaks="D",
    source="ra PR 637 (last_written)",
    oracle="vote, durability",
)
class SyncCoversTooMuch(Log):
    """A sync also counts for records that were appended while it ran."""

    def end_sync(self) -> int | None:
        self._covered = self.end
        return super().end_sync()


@file_system_bug("S23", rule="recovered records count as durable only after a sync", breaks="D", oracle="vote")
class RecoveredCountsAsDurable(Log):
    """What recovery reads counts as durable, although it may be only in the page cache."""

    def durable_after_recovery(self, known: int, end: int) -> int:
        return end


@file_system_bug("S24", rule="a new file is durable only after a directory sync", oracle="vote, promise")
class DirectoryNotSynced(Log):
    """Directories are never synced, so a new segment is lost in a power loss."""

    def begin_sync(self) -> None:
        self._directory_unsynced = False
        super().begin_sync()


@bug("S25", rule="a torn tail is truncated", paper="PML, 5.1", breaks="D", oracle="crash, vote")
class KeepsTornTail(Log):
    """A torn tail is left in place, and new records follow it."""

    def cut_tail(self, names: list[str], position: int) -> None:
        pass


@damage_bug("S26", rule="damage in synced data is corruption", paper="protocol-aware recovery (FAST 2018)", breaks="D")
class RecordsForgetDurable(Log):
    """A record does not store the durable offset, so damage looks like a torn tail."""

    def frame(self, record: AnyRecord, offset: int, durable: int) -> bytes:
        return super().frame(record, offset, 0)


@bug("S28", rule="every record is read", paper="PML, 5.5", oracle="vote, promise", seen_in="simulated, lockstep, free")
class DropsTheLastRecord(Log):
    """Recovery drops the last record."""

    def recover(self) -> tuple[Checkpoint, list[AnyRecord]]:
        checkpoint, records = super().recover()
        return checkpoint, records[:-1]


@barrier_bug("S29", breaks="D", oracle="vote, durability")
class ReleasesTooMuch(Gate):
    """A sync releases all waiting messages, including those that were queued while it ran."""

    def release_durable(self) -> None:
        while self.held:
            _, target, message = self.held.popleft()
            self._release(target, message)


@barrier_bug("S30", breaks="D", oracle="vote, durability", deployments="classic")
class VotesToLearnersBeforeSync(Gate):
    """Votes to learners do not wait for the log."""

    def may_leave(self, message: AnyMessage, offset: int) -> bool:
        return isinstance(message, Vote) or super().may_leave(message, offset)


@barrier_bug("S31", oracle="vote, promise")
class CheckpointBypassesBarrier(Gate):
    """While a checkpoint is written, no message waits for the log."""

    def may_leave(self, message: AnyMessage, offset: int) -> bool:
        return self.log.checkpointing or super().may_leave(message, offset)


@bug(
    "S39",
    rule="a truncation is synced before the tail is overwritten",
    paper="PML, 5.1",
    source="this project's own Paxos",
    oracle="vote, agreement",
    seen_in="runs with power cuts that undo a truncation",
)
class OverwritesUnsyncedTruncation(Log):
    """Records overwrite a truncated tail before the truncation is synced."""

    def cut_is_durable(self) -> bool:
        return True


@bug("S40", rule="messages to the node itself wait for the sync too", oracle="decision", seen_in="runs that see syncs")
class OwnMessagesAtOnce(Gate):
    """A node's messages to itself do not wait, so a leader counts its own vote before it is durable."""

    def send(self, target: int, message: AnyMessage) -> None:
        if target == self.node:
            self.loopback.append(message)
        else:
            super().send(target, message)


@bug("S41", rule="only finished syncs count", paper="PTP, 2.3", oracle="decision, vote", seen_in="runs that see syncs")
class StartedSyncCountsAsDone(Gate):
    """A sync that has begun counts as done."""

    def durable_offset(self) -> int:
        return max(self.log.durable, self.log._covered or 0)


@barrier_bug(
    "SQ1",
    paper="PMS, 2.3",
    breaks="",
    equivalent="an answer relies on a quorum of votes that were durable when they were sent",
    seen_in="simulated, lockstep, free",
)
class ReplyBeforeSync(Gate):
    """Answers to clients do not wait for the node's log."""

    def may_leave(self, message: AnyMessage, offset: int) -> bool:
        return isinstance(message, Reply) or super().may_leave(message, offset)


@barrier_bug(
    "SQ2",
    paper="PMS, 2.3",
    breaks="",
    equivalent="ballot and commit index rest on quorums that were durable when they answered",
    seen_in="simulated, lockstep, free",
)
class HeartbeatBeforeSync(Gate):
    """Heartbeats do not wait for the node's log."""

    def may_leave(self, message: AnyMessage, offset: int) -> bool:
        return isinstance(message, Heartbeat) or super().may_leave(message, offset)
