"""What each sync covers, the steps of a checkpoint, and where recovery ends the log."""

from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from harness.paxos.backends.simulated.disk import SimulatedDisk
from paxos_impl.storage.log import (
    EMPTY_CHECKPOINT,
    HEAD_BYTES,
    LARGE_BYTES,
    MAGIC,
    PIECE_BYTES,
    Log,
    LogCorrupted,
    RoundRecord,
    StorageFault,
    checkpoint_name,
    frame_in_pieces,
    is_large,
    segment_name,
)
from tests.paxos_impl.agreement.one_node import OLD, value

RECORD = RoundRecord(1)
SMALL = replace(EMPTY_CHECKPOINT, slot=5, state=b"state")
LARGE = replace(SMALL, state=bytes(LARGE_BYTES + 1))
FIRST, SECOND = segment_name(0), segment_name(1)
CHECKPOINT = checkpoint_name(1)
TEMPORARY = CHECKPOINT + ".tmp"
frame = Log(SimulatedDisk()).frame
SIZE = len(frame(RECORD, 0, 0))
GARBAGE = b"?" * SIZE


class WatchedDisk(SimulatedDisk):
    """``synced`` lists the files of the latest sync, with "." for the directory."""

    def sync(self, name):
        self.synced.append(name)
        super().sync(name)

    def sync_directory(self):
        self.synced.append(".")
        super().sync_directory()


def record(index, durable=0):
    """Both offsets are given as numbers of records."""
    return frame(RECORD, index * SIZE, durable * SIZE)


def log_on(files):
    disk = WatchedDisk()
    for name, content in files.items():
        disk.create(name)
        disk.append(name, content)
    return Log(disk)


def log_of(segments):
    return log_on({segment_name(number): content for number, content in enumerate(segments)})


def sync(log):
    """Returns the files that were synced, and the slot of a finished checkpoint."""
    assert log.wants_sync
    log.files.synced = []
    log.begin_sync()
    assert log.syncing
    assert not log.wants_sync
    log.files.end_sync()
    return log.files.synced, log.end_sync()


def new_log():
    log = log_on({})
    log.recover()
    assert not log.checkpointing
    assert sync(log) == ([FIRST, "."], None)
    return log


def test_sync_covers_only_what_has_changed_and_was_written():
    log = new_log()
    assert not log.flush()
    assert not log.wants_sync
    log.append(RECORD)
    log.append(RECORD)
    assert log.flush()
    log.append(RECORD)
    assert sync(log) == ([FIRST], None)
    assert (log.durable, log.end, log.syncing) == (2 * SIZE, 3 * SIZE, False)
    log.sync_names()
    assert sync(log) == (["."], None)
    log.append(RECORD)
    log.flush()
    assert log.files.read(FIRST) == record(0) + record(1) + record(2) + record(3, durable=2)


def test_record_can_be_written_before_the_first_sync_of_a_new_log():
    log = log_on({})
    log.recover()
    assert log.durable < log.end == 0
    log.append(RECORD)
    log.flush()
    assert log.files.read(FIRST) == record(0)


def test_nothing_is_written_after_recovery_before_a_sync():
    log = log_of([record(0)])
    log.recover()
    log.append(RECORD)
    assert log.checkpointing
    assert not log.flush()
    assert sync(log) == ([FIRST, "."], None)
    assert log.flush()


@pytest.mark.parametrize("operation", ["append", "sync"])
def test_failed_write_is_fatal(operation):
    log = new_log()
    setattr(log.files, operation, Mock(side_effect=OSError("broken")))
    log.append(RECORD)
    if operation == "sync":
        log.flush()
    with pytest.raises(StorageFault, match="broken"):
        (log.begin_sync if operation == "sync" else log.flush)()
    assert (log.durable, log.syncing) == (0, False)


@pytest.mark.parametrize(
    ("checkpoint", "syncs"),
    [(SMALL, [[FIRST, SECOND, ".", TEMPORARY]]), (LARGE, [[FIRST, SECOND, "."], *[[TEMPORARY]] * 4])],
)
def test_checkpoint_is_synced_then_named_and_then_replaces_the_old_segment(checkpoint, syncs):
    log = new_log()
    log.append(RECORD)
    log.start_checkpoint(checkpoint)
    for files in syncs:
        assert log.files.names() == [TEMPORARY, FIRST, SECOND]
        assert sync(log) == (files, None)
    assert log.files.names() == [CHECKPOINT, FIRST, SECOND]
    assert log.checkpointing
    assert sync(log) == (["."], 5)
    assert log.files.names() == [CHECKPOINT, SECOND]
    assert log.checkpoint == replace(checkpoint, offset=SIZE)
    log.append(RECORD)
    log.flush()
    assert sync(log) == ([SECOND], None)
    assert Log(log.files.after_power_cut()).recover() == (log.checkpoint, [RECORD])


def test_sync_that_began_before_a_checkpoint_completes_none_of_its_steps():
    log = new_log()
    log.begin_sync()
    log.start_checkpoint(SMALL)
    assert log.end_sync() is None
    assert TEMPORARY in log.files.names()


@pytest.mark.parametrize(
    ("checkpoint", "operation", "failing"),
    [
        (SMALL, "create", SECOND),
        (SMALL, "create", TEMPORARY),
        (SMALL, "append", TEMPORARY),
        (LARGE, "append", TEMPORARY),
    ],
)
def test_failed_checkpoint_is_reported_and_the_next_one_succeeds(checkpoint, operation, failing):
    log = new_log()
    log.on_failed_checkpoint = Mock()
    working = getattr(log.files, operation)

    def fail_for_one_file(name, *data):
        if name == failing:
            raise OSError("full")
        working(name, *data)

    setattr(log.files, operation, fail_for_one_file)
    log.start_checkpoint(checkpoint)
    while log.wants_sync:
        assert sync(log)[1] is None
    log.on_failed_checkpoint.assert_called_once_with(5, "full")
    assert log.files.names() == ([FIRST] if failing == SECOND else [FIRST, SECOND])
    setattr(log.files, operation, working)
    log.start_checkpoint(SMALL)
    assert [sync(log)[1] for _ in range(2)] == [None, 5]


@pytest.mark.parametrize("values", [{}, {"votes": ((6, OLD, value(6)),)}, {"chosen": ((6, value(6)),)}])
def test_values_count_towards_the_size_of_a_checkpoint(values):
    assert is_large(replace(SMALL, state=bytes(LARGE_BYTES), **values)) == bool(values)


def test_large_state_and_many_votes_are_written_in_bounded_pieces():
    votes = ((6, OLD, value(6, PIECE_BYTES // 2)),) * 4
    checkpoint = replace(SMALL, state=bytes(2 * PIECE_BYTES), votes=votes)
    pieces = list(frame_in_pieces(checkpoint))
    assert [len(piece) // PIECE_BYTES for piece in pieces] == [0, 0, 0, 1, 1, 1, 1, 0]
    assert b"".join(pieces) == frame(checkpoint, 0, 0)


def test_recovery_removes_only_what_the_newest_checkpoint_replaces():
    checkpoint = replace(SMALL, offset=SIZE)
    kept = {CHECKPOINT: frame(checkpoint, 0, 0), "marker-0": b"", "other": b""}
    log = log_on({checkpoint_name(0): b"", FIRST: b"", checkpoint_name(2) + ".tmp": b"", **kept})
    assert log.recover() == (checkpoint, [])
    assert set(log.files.names()) == {*kept, SECOND}
    assert (log.end, log.durable) == (SIZE, SIZE - 1)


@pytest.mark.parametrize(
    "files",
    [
        {CHECKPOINT: GARBAGE},
        {CHECKPOINT: record(0)},
        {SECOND: b""},
        {FIRST: record(0, durable=2)},
        {FIRST: record(0, durable=2) + record(1)[:-1]},
        {FIRST: GARBAGE + record(1, durable=1) + record(2)},
        {FIRST: record(0) + GARBAGE, SECOND: record(2, durable=2)},
        {FIRST: record(0), SECOND: GARBAGE + record(2, durable=2)},
        {FIRST: record(0) + bytes(SIZE), SECOND: record(2, durable=2)},
    ],
)
def test_damage_to_durable_data_is_corruption(files):
    with pytest.raises(LogCorrupted):
        log_on(files).recover()


@pytest.mark.parametrize(
    "tail",
    [
        [b""],
        [b"?"],
        [MAGIC],
        [record(2)[:HEAD_BYTES]],
        [record(2)[:-1] + b"\2"],
        [b"?" + record(2)[1:]],
        [record(1)],
        [record(3)],
        [record(2)[:8] + bytes(4) + record(2)[12:]],  # another checksum
        [frame("no record", 2 * SIZE, 0)],
        [GARBAGE + record(0, durable=9)],
        [GARBAGE + record(3, durable=3)[:-1]],
        [GARBAGE, record(2)],
        [bytes(5)],
        [bytes(5), b""],
        [bytes(SIZE), record(3), record(4)],
    ],
)
def test_log_continues_after_its_last_good_record(tail):
    rest, *later_segments = tail
    log = log_of([record(0), record(1, durable=1) + rest, *later_segments])
    assert log.recover() == (EMPTY_CHECKPOINT, [RECORD] * 2)
    assert (log.end, log.durable) == (2 * SIZE, SIZE)
    sync(log)
    log.append(RECORD)
    log.flush()
    assert log.files.names() == [FIRST, SECOND]
    assert log.files.read(FIRST) == record(0)
    assert log.files.read(SECOND) == record(1, durable=1) + record(2, durable=2)


@pytest.mark.parametrize("good", [0, 1])
def test_damage_just_after_the_durable_offset_is_a_torn_tail(good):
    log = log_of([record(0) * good + GARBAGE + record(good + 1, durable=good)])
    assert log.recover() == (EMPTY_CHECKPOINT, [RECORD] * good)
    assert log.durable < log.end


@pytest.mark.parametrize("empty_segments", [0, 1])
def test_zeros_between_segments_are_skipped(empty_segments):
    log = log_of([record(0) + bytes(50), *[b""] * empty_segments, record(1)])
    assert log.recover() == (EMPTY_CHECKPOINT, [RECORD] * 2)
    assert log.end == 2 * SIZE
