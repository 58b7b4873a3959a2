"""Faults of a disk, as a program sees them, and the moments at which the power can be cut."""

import errno
import mmap
import os
import signal
import time
from pathlib import Path

import pytest

from harness.backends.disk_model.space import Space
from harness.backends.disk_model.volume import Volume
from harness.programs.boxes.disk.control import DiskGone
from harness.programs.boxes.disk.plain_folder import STORE, import_folder
from tests.harness.programs.boxes.disk.conftest import Disk, inside, names
from tests.harness.programs.boxes.disk.test_operations import refused


def append_and_sync(times: int, sync: bool = True) -> None:
    file = os.open("log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    for number in range(times):
        os.write(file, b"%d" % number)
        if sync:
            os.fdatasync(file)
    os._exit(0)


@pytest.mark.slow
@inside
def test_the_power_is_cut_between_a_write_and_its_sync(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    disk.control.watch(["appended", "synced", "leader"])
    program = disk.program(lambda: append_and_sync(9))
    seen = []
    while not seen or seen[-1] != ("appended", 3):
        if seen:  # otherwise this could release the first write, and the program would stay one step ahead
            disk.control.release_hold()
        event = disk.next_event()
        seen.append((event.kind, event.number))
        assert event.file == "log"
    assert seen == [("appended", 1), ("synced", 1), ("appended", 2), ("synced", 2), ("appended", 3)]
    assert disk.cut_power(program)["lost_bytes"] == 1
    assert (disk.folder / "log").read_bytes() == b"01"


@pytest.mark.slow
@inside
def test_killing_a_program_loses_no_written_data(tmp_path: Path) -> None:
    """The machine goes on, and so does its memory of what was written."""
    disk = Disk(tmp_path)
    disk.control.watch(["appended"])
    program = disk.program(lambda: append_and_sync(9, sync=False))
    disk.next_event()
    os.kill(program, signal.SIGKILL)
    disk.control.release_all()
    os.waitpid(program, 0)
    disk.control.watch([])
    assert (disk.folder / "log").read_bytes() == b"0"


@pytest.mark.slow
@inside
def test_mmap_writes_survive_a_kill(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    (disk.folder / "data").write_bytes(bytes(4096))
    ready, said = os.pipe()

    def program() -> None:
        file = os.open("data", os.O_RDWR)
        memory = mmap.mmap(file, 4096)
        memory[:3] = b"abc"
        os.write(said, b".")
        signal.pause()

    disk.control.watch(["appended"])
    pid = disk.program(program)
    os.read(ready, 1)
    os.kill(pid, signal.SIGKILL)
    disk.control.release_all()
    os.waitpid(pid, 0)
    assert (disk.folder / "data").read_bytes()[:3] == b"abc"


@inside
def test_full_disk_refuses_writes_with_enospc(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    (disk.folder / "log").write_bytes(b"there")
    disk.control.set_full(True)
    with (disk.folder / "log").open("r+b", buffering=0) as log:
        log.write(b"THERE")
        log.write(bytes(4096 - 5))  # the rest of the page
        with refused(errno.ENOSPC):
            log.write(b"more")
    with refused(errno.ENOSPC):
        (disk.folder / "new").mkdir()
    assert os.statvfs(disk.folder).f_bavail == 0
    assert disk.control.counts()["appends_refused"] == 3
    disk.control.set_full(False)
    (disk.folder / "new").mkdir()


def test_write_that_a_full_disk_shortens_counts_as_an_effect(tmp_path: Path) -> None:
    volume = Volume(tmp_path, 0, 0)
    file = volume.make(volume.top, b"log", 0o100644, 0, 0)
    volume.write(file, 0, b"there")
    volume.full = True
    assert (volume.write(file, 5, b"fits"), volume.refused) == (4, 0)
    assert (volume.write(file, 4000, bytes(200)), volume.refused) == (96, 1)
    assert (Space(volume, 1 << 30, volume.files).take(file, 4000, 200), volume.refused) == (96, 2)
    volume.close()


@inside
def test_failed_sync_is_reported_once_and_loses_its_data(tmp_path: Path) -> None:
    """The next sync succeeds: who just tries again has lost them."""
    disk = Disk(tmp_path)
    file = os.open(disk.folder / "log", os.O_RDWR | os.O_CREAT)
    os.write(file, b"a" * 4096)
    os.fsync(file)
    os.write(file, b"b" * 4096)
    disk.control.sync_error(True)
    with refused(errno.EIO):
        os.fsync(file)
    os.fsync(file)
    assert (disk.folder / "log").read_bytes() == b"a" * 4096 + b"b" * 4096, "still in the page cache"
    os.write(file, b"c" * 4096)
    os.fsync(file)
    os.close(file)
    disk.control.power_cut("kept", "")
    assert (disk.folder / "log").read_bytes() == b"a" * 4096 + bytes(4096) + b"c" * 4096


@inside
def test_io_error_fails_the_given_number_of_writes_but_no_reads(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    os.chdir(disk.folder)
    file = os.open("log", os.O_RDWR | os.O_CREAT)
    os.write(file, b"old")
    os.fsync(file)
    changes = [
        (os.write, file, b"new"),
        (os.fsync, file),
        (os.ftruncate, file, 0),
        (os.mkdir, "folder"),
        (os.rename, "log", "other"),
        (os.unlink, "log"),
    ]
    disk.control.ask("fail_operations", len(changes))
    for function, *arguments in changes:
        with refused(errno.EIO):
            function(*arguments)
        assert (names(disk.folder), Path("log").read_bytes()) == (["log"], b"old")
    Path("log").unlink()
    assert disk.control.counts()["operations_failed"] == len(changes)


@pytest.mark.slow
@inside
def test_slow_sync_does_not_block_other_operations(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    disk.control.slow_sync(3600 * 10**9)
    program = disk.program(lambda: append_and_sync(1))
    while not disk.control.counts()["syncs_slowed"]:
        time.sleep(0.001)
    assert (disk.folder / "log").read_bytes() == b"0"
    os.kill(program, signal.SIGKILL)
    disk.control.release_all()
    os.waitpid(program, 0)
    disk.control.slow_sync(1)
    file = os.open(disk.folder / "log", os.O_RDWR)
    os.fsync(file)
    assert disk.control.counts()["syncs"] == 2


@inside
def test_corruption_affects_synced_data(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    assert disk.control.corrupt("x") == {"nothing_to_damage": True}
    for name in ("old", "new"):
        with (disk.folder / name).open("wb", buffering=0) as file:
            for _ in range(3):
                file.write(b"\0" * 1000)
                os.fsync(file)
    for seed in range(10):
        place = disk.control.corrupt(str(seed), newest=True)
        assert place["file"] == "new" and 2000 <= place["byte"] < 3000
    before = {path: path.read_bytes() for path in disk.folder.iterdir()}
    place = disk.control.corrupt("x")
    for path, content in before.items():
        changed = [at for at, (one, two) in enumerate(zip(content, path.read_bytes(), strict=True)) if one != two]
        assert changed == ([place["byte"]] if path.name == place["file"] else [])


@inside
def test_a_wiped_disk_is_empty_and_works(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    (disk.folder / "a" / "b").mkdir(parents=True)
    (disk.folder / "a" / "b" / "log").write_bytes(b"123")
    assert disk.control.wipe() == {"wiped_files": 1, "wiped_bytes": 3}
    assert names(disk.folder) == []
    (disk.folder / "a").write_bytes(b"again")
    disk.control.close()
    assert names(disk.backing) == ["a"]


@inside
def test_existing_files_are_imported_as_synced(tmp_path: Path) -> None:
    (tmp_path / "bytes" / "sub").mkdir(parents=True)
    (tmp_path / "bytes" / "sub" / "settings").write_text("x = 1")
    (tmp_path / "bytes" / "same").hardlink_to(tmp_path / "bytes" / "sub" / "settings")
    disk = Disk(tmp_path)
    disk.control.power_cut("lost", "")
    assert (disk.folder / "sub" / "settings").read_text() == "x = 1"
    assert (disk.folder / "same").stat().st_nlink == 2


@inside
def test_programs_do_not_hang_when_the_disk_server_dies(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    disk.control.watch(["appended"])
    program = disk.program(lambda: append_and_sync(1))
    disk.next_event()
    os.kill(disk.server, signal.SIGKILL)
    _, status = os.waitpid(program, 0)
    assert os.waitstatus_to_exitcode(status) == 1, "its write failed"
    with pytest.raises(DiskGone):
        disk.control.counts()
    with pytest.raises(FileExistsError, match=STORE):
        import_folder(disk.backing, 0, 0)


@inside
def test_disk_server_exits_when_the_harness_does(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    (disk.folder / "log").write_bytes(b"123")
    os.close(disk.control.fileno())
    assert os.waitpid(disk.server, 0)[1] == 0
    assert (disk.backing / "log").read_bytes() == b"123"
    with refused(errno.ENOTCONN):
        names(disk.folder)
