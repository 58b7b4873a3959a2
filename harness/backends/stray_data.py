"""Finds data that a node keeps outside its simulated disk, where no disk fault reaches it.

Programs also write logs, generated configuration and unpacked libraries there, and those do not matter. What sets
*data* apart is that it changes during the load, and that the node reads it again. The file's access time shows that.

Servers write many such files, and a finding costs their run its verdict. So by default, the usual names of
configuration, locks and logs are left out. The *strict* search goes only by what happens to a file.
"""

import os
import re
import stat
import zlib
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

SMALL_BYTES = 64 << 10
"""Files up to this size are compared by content, because a start script may write the same file at each start."""
NEVER_DATA = re.compile(
    r"^/(etc|run|dev|var/run|var/cache)/|/(__pycache__|\.cache|hsperfdata_[^/]*)/"
    r"|[./](pid|lock|lck)$|\.(conf|config|cfg|cnf|properties|ini|ya?ml|toml|xml|env|sh|so|jar)$",
    re.IGNORECASE,
)
NOT_THE_PROGRAMS = re.compile(r"^/(run|dev|var/run)/|/(__pycache__|hsperfdata_[^/]*)/")
"""The directories that a power cut empties, and those that the Python and Java runtimes write for themselves."""
LOG_NAME = re.compile(r"/logs?/|\.(log|out|err)(\.[\d-]+)?$")
TIME_OF_DAY = re.compile(rb"\d\d:\d\d:\d\d")


class StrayFiles(NamedTuple):
    """Files outside the disk that changed during the load, by their paths on the node."""

    data: list[str]
    others: list[str]
    """They are not recognizable as logs, but the node did not read them."""


class StrayData:
    """Watches one node. Each method takes its files outside the disk: path on the node -> path for the harness."""

    def __init__(self, is_strict: bool = False) -> None:
        self._is_strict = is_strict
        self._ignored = NOT_THE_PROGRAMS if is_strict else NEVER_DATA
        self._before_load: dict[str, object] = {}
        self._accessed_ns: dict[str, int] = {}

    def before_load(self, files: Mapping[str, Path]) -> None:
        for name, file, status in _candidates(files, self._ignored):
            with suppress(OSError):
                self._before_load[name] = _fingerprint(status, _head(file))
        self.before_restart(files)  # only now, because reading the files has changed their access times

    def before_restart(self, files: Mapping[str, Path]) -> None:
        for name, _, status in _candidates(files, self._ignored):
            self._accessed_ns.setdefault(name, status.st_atime_ns)

    def at_end(self, files: Mapping[str, Path]) -> StrayFiles:
        found = StrayFiles([], [])
        for name, file, status in _candidates(files, self._ignored):
            is_watched = self._is_strict or name in self._accessed_ns
            if not is_watched or not status.st_size:
                continue
            head = b""
            with suppress(OSError):  # it may belong to another user
                head = _head(file)
            if _fingerprint(status, head) == self._before_load.get(name):
                continue
            if not self._is_strict and _is_log(name, head):
                continue
            was_read = status.st_atime_ns != self._accessed_ns.get(name, status.st_atime_ns)
            (found.data if was_read else found.others).append(name)
        return found


def _candidates(files: Mapping[str, Path], ignored: re.Pattern[str]) -> Iterator[tuple[str, Path, os.stat_result]]:
    for name, file in files.items():
        if ignored.search(name):
            continue
        try:
            status = file.lstat()
        except OSError:  # the node has just removed it
            continue
        if stat.S_ISREG(status.st_mode):
            yield name, file, status


def _head(file: Path) -> bytes:
    """The node is running, and may have replaced the file with a link or a pipe."""
    with os.fdopen(os.open(file, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as stream:
        return stream.read(SMALL_BYTES) or b""


def _fingerprint(status: os.stat_result, head: bytes) -> object:
    if status.st_size <= SMALL_BYTES:
        return zlib.crc32(head)
    return status.st_size, status.st_mtime_ns


def _is_log(name: str, head: bytes) -> bool:
    """The suffix alone proves nothing: many stores call their journal a log."""
    if b"\0" in head:
        return False
    return name.startswith("/var/log/") or bool(LOG_NAME.search(name) and TIME_OF_DAY.search(head))
