"""The file interface on a real directory."""

import pytest

from paxos_impl.process.files import DirectoryFiles
from paxos_impl.storage.log import EMPTY_CHECKPOINT, Log, LogCorrupted, PromiseRecord, RoundRecord


@pytest.fixture
def open_files(tmp_path):
    opened = []

    def open_files():
        opened.append(DirectoryFiles(tmp_path))
        return opened[-1]

    yield open_files
    for files in opened:
        files.close()


def test_files_are_made_appended_read_and_listed(open_files, tmp_path):
    (tmp_path / ".identity").touch()
    files = open_files()
    files.create("log-00000001")
    files.append("log-00000001", b"abc")
    files.append("log-00000001", b"def")
    files.create("log-00000000")
    assert files.names() == ["log-00000000", "log-00000001"]
    files.truncate("log-00000001", 2)
    files.rename("log-00000001", "log-00000000")
    files.append("log-00000000", b"x")
    assert open_files().read("log-00000000") == b"abx"
    files.create("log-00000000")
    assert files.read("log-00000000") == b""
    files.remove("log-00000000")
    assert files.names() == []


@pytest.mark.parametrize(
    "name",
    ["notes.tmp", "log-0", "log-old", "log-20270105", "log-00000000.bak", "checkpoint-1.tmp", "checkpoint-00000000.gz"],
)
def test_recovery_and_compaction_leave_a_users_file_alone(open_files, tmp_path, name):
    padded_log(open_files())
    (tmp_path / name).write_text("mine")
    log = Log(open_files())
    assert len(log.recover()[1]) == 5000
    log.remove_before(10**9)
    assert {path.name: path.read_text() for path in tmp_path.iterdir()} == {name: "mine"}


def padded_log(files):
    log = Log(files)
    log.recover()
    for round_ in range(5000):
        log.append(PromiseRecord((round_, 0)))
        log.flush()
    log.begin_sync()
    log.end_sync()
    assert (files.directory / "log-00000000").stat().st_size > log.end == len(files.read("log-00000000"))
    return log


def test_recovery_truncates_the_padding_of_the_last_segment(open_files, tmp_path):
    end = padded_log(open_files()).end
    assert len(Log(open_files()).recover()[1]) == 5000
    assert (tmp_path / "log-00000000").stat().st_size == end


def padded_segment_and_another(files):
    """The checkpoint that would replace the first segment is never finished."""
    log = padded_log(files)
    first_end = log.end
    log.start_checkpoint(EMPTY_CHECKPOINT)
    log.append(RoundRecord(7))
    log.flush()
    return first_end


def test_recovery_skips_padding_between_segments(open_files):
    padded_segment_and_another(open_files())
    _, records = Log(open_files()).recover()
    assert (len(records), records[-1]) == (5001, RoundRecord(7))


def test_zeroed_record_is_not_mistaken_for_padding(open_files, tmp_path):
    end = padded_segment_and_another(open_files())
    path = tmp_path / "log-00000000"
    data = path.read_bytes()
    path.write_bytes(data[: data.rindex(b"PxL", 0, end)].ljust(len(data), b"\0"))
    with pytest.raises(LogCorrupted):
        Log(open_files()).recover()
