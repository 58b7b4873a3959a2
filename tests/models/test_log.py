"""The log, its marker and the send barrier: a crash loses only a suffix that was never synced, and that nobody was told of."""

from contextlib import suppress
from random import Random

import pytest
from hypothesis import given
from msgspec.structs import replace

from harness.paxos.backends.simulated.disk import UNSYNCED_MODES, SimulatedDisk
from paxos_impl.messages import CatchUp
from paxos_impl.storage.gate import Gate
from paxos_impl.storage.log import EMPTY_CHECKPOINT, Log, LogCorrupted, RoundRecord
from paxos_impl.storage.marker import Marker
from tests.models.scripts import examples, play, scripts, step

NODE, PEER = 0, 1
LARGE_BYTES = 100


@pytest.fixture(autouse=True, scope="module")
def _tiny_limits():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("paxos_impl.storage.log.LARGE_BYTES", LARGE_BYTES)
        patch.setattr("paxos_impl.storage.log.PIECE_BYTES", LARGE_BYTES)
        patch.setattr("paxos_impl.storage.marker.MAX_LINES", 3)
        yield


def state_of(numbers, is_large):
    return bytes(numbers) + bytes(LARGE_BYTES * is_large)


def read_log(log):
    """A record holds a number above 0, and a checkpoint all numbers before it."""
    checkpoint, records = log.recover()
    return [*checkpoint.state.rstrip(b"\0"), *(record.round for record in records)]


class Storage:
    def __init__(self):
        self.disk = SimulatedDisk()
        self.disk.initialise()
        self.appended = []
        self.last_number = 0
        self.durable_before = {}
        """Number -> how many records the log knew to be durable when that one was appended."""
        self.written = 0
        """How many of the records the operating system has. Likewise ``durable``, and ``covered`` by the running sync."""
        self.durable = 0
        self.start(at_least=0)

    def start(self, at_least):
        self.log = Log(self.disk)
        self.marker = Marker(self.disk, incarnation=1)
        self.marker.open()
        recovered = read_log(self.log)
        self.marker.compare(self.log.end)
        assert not self.marker.forgot
        assert recovered == self.appended[: len(recovered)]
        assert len(recovered) >= at_least
        self.appended = recovered
        self.written = len(recovered)
        self.covered = None
        self.gate = Gate(NODE, self.log)
        self.unsent = []
        self.has_synced = False  # until then, the log and the marker may understate what is durable

    @step(weight=5, flush=(True, True, False))
    def append(self, flush):
        self.last_number += 1
        self.appended.append(self.last_number)
        self.durable_before[self.last_number] = self.durable if self.has_synced else 0
        self.log.append(RoundRecord(self.last_number))
        if flush:
            self.flush()

    @step()
    def flush(self):
        if self.log.flush():
            self.written = len(self.appended)

    @step(weight=2, target=(PEER, NODE))
    def send(self, target):
        """The message relies on all records so far."""
        message = CatchUp(len(self.appended))
        self.unsent.append((target, message))
        self.gate.send(target, message)

    @step(weight=5, halves=(1, 2, 4))
    def sync(self, halves):
        """Beginning a sync is one half, and ending it the other."""
        for _ in range(halves):
            if self.covered is not None:
                self.end_sync()
            elif self.log.wants_sync:
                self.log.begin_sync()
                self.covered = self.written

    def end_sync(self):
        self.disk.end_sync()
        checkpoint_slot = self.log.end_sync()
        self.durable = self.covered
        self.covered = None
        self.marker.note(self.log.durable)
        self.has_synced = True
        self.gate.release_durable()
        survivor = Log(self.disk.after_power_cut())
        assert read_log(survivor)[: self.durable] == self.appended[: self.durable]
        if checkpoint_slot is not None:
            assert survivor.checkpoint.slot == checkpoint_slot
            assert len(self.disk.names()) == len(["marker", "checkpoint", "segment"])

    @step(weight=2, is_large=(False, True))
    def checkpoint(self, is_large):
        if not self.log.checkpointing:
            state = state_of(self.appended, is_large)
            self.log.start_checkpoint(replace(EMPTY_CHECKPOINT, slot=len(self.appended), state=state))
            self.written = len(self.appended)

    @step()
    def kill(self):
        self.disk.process_died()
        self.start(at_least=self.written)

    @step(weight=2, mode=UNSYNCED_MODES, luck=range(8))
    def cut_power(self, mode, luck):
        self.disk.power_cut(mode, Random(luck).random)
        self.start(at_least=self.durable)

    @step(weight=2, percent=(99, 0, 20, 40, 60, 80))
    def damage_copies(self, percent):
        """Recovery returns every durable record, or the log or the marker reports the loss."""
        for name in self.disk.after_power_cut().names():
            copy = self.disk.after_power_cut()
            data = copy.files[name].data
            if data and name != self.marker.name:
                data[len(data) * percent // 100] ^= 1
                copy.files[self.marker.name].data[:] = self.disk.read(self.marker.name)
                with suppress(LogCorrupted):
                    self.recover_damaged(copy)

    def recover_damaged(self, disk):
        log = Log(disk)
        marker = Marker(disk, incarnation=2)
        marker.open()
        recovered = read_log(log)
        marker.compare(log.end)
        assert recovered == self.appended[: len(recovered)]
        for intact in self.appended[len(recovered) + 1 : self.durable]:
            assert self.durable_before[intact] <= len(recovered), "a later record proves that this is no torn tail"
        if self.has_synced:
            assert len(recovered) >= self.durable or marker.forgot

    def check(self):
        sent = [*self.gate.outbox, *((NODE, message) for message in self.gate.loopback)]
        self.gate.outbox.clear()
        self.gate.loopback.clear()
        for target, message in sent:
            assert message.slot <= self.durable
            self.unsent.remove((target, message))
        if not self.log.wants_sync and self.covered is None and self.written == len(self.appended):
            assert not self.unsent
            assert self.durable == self.written


@examples(200)
@given(scripts(Storage))
def test_log_keeps_what_was_durable_or_sent(script):
    play(Storage(), script)
