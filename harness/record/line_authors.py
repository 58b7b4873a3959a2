"""Which process printed each line of a log. Only virtual time knows that.

For ``logs/n1.1.log``, the file ``trace/n1.1.pids`` has a row ``POSITION PID`` wherever the process changes. It holds
from that line on, counted from 0. In an older run, a later row may go back, and replaces the earlier ones.
"""

import re
import shutil
from collections.abc import Sequence
from pathlib import Path

UNKNOWN = 0
_ROW = re.compile(rb"^(\d{1,12}) (\d{1,12})\n", re.MULTILINE)


def _file_for(log: Path) -> Path:
    return log.parent.parent / "trace" / f"{log.stem}.pids"


def note_author(log: Path, position: int, pid: int) -> None:
    path = _file_for(log)
    path.parent.mkdir(exist_ok=True)
    with path.open("ab", buffering=0) as file:
        file.write(b"%d %d\n" % (position, pid))


def write_authors(log: Path, pids: Sequence[int]) -> None:
    """Replace the record with the process id of each line."""
    changes = (position for position, pid in enumerate(pids) if position == 0 or pid != pids[position - 1])
    _file_for(log).write_bytes(b"".join(b"%d %d\n" % (position, pids[position]) for position in changes))


def copy_authors(log: Path, copy: Path) -> None:
    if _file_for(log).is_file():
        _file_for(copy).parent.mkdir(exist_ok=True)
        shutil.copyfile(_file_for(log), _file_for(copy))


def read_authors(log: Path, lines: int) -> list[int]:
    """The process id of each of the log's first ``lines`` lines."""
    path = _file_for(log)
    rows = _ROW.findall(path.read_bytes()) if path.is_file() else []
    pids = [UNKNOWN] * lines
    end = lines
    for position, pid in reversed(rows):
        begin = min(int(position), end)
        pids[begin:end] = [int(pid)] * (end - begin)
        end = begin
    return pids
