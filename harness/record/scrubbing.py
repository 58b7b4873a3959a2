"""Removes secrets from a finished run's directory, before it is checked and reported.

The nodes' output is already masked while it is captured. This pass covers what clients and hooks wrote, and the text
files on the nodes' disks. Binary files there stay as they are, because a change would break their checksums.
"""

import os
import stat
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from pathlib import Path

from msgspec.structs import replace

from harness.masking import Mask
from harness.record import assertions
from harness.record.rows import FaultEvent, Operation, Row, RowWriter, read_rows

TEXT_BYTES_MAX = 64 << 20
SNIFF_BYTES = 8192


def scrub_run(directory: Path, mask: Mask) -> None:
    """Call this when no process of the run is left. Raises OSError."""
    if not mask:
        return
    for folder in ("logs", assertions.FOLDER):
        for file in _regular_files(directory / folder):
            _scrub_file(file, mask)
    for file in _regular_files(directory / "data"):
        with suppress(PermissionError):  # a node may have made it unreadable
            if _is_text(file):
                _scrub_file(file, mask)
    for file in _regular_files(directory / "history"):
        _scrub_rows(file, Operation, mask, lambda row: replace(row, error=mask.nested(row.error)))
    for file in _regular_files(directory / "faults"):
        _scrub_rows(file, FaultEvent, mask, lambda row: replace(row, evidence=mask.nested(row.evidence)))


def _regular_files(folder: Path) -> Iterator[Path]:
    """Links are skipped, because a node can point one at any file of the host."""
    for parent, _, names in os.walk(folder):
        for name in names:
            file = Path(parent, name)
            if os.path.isfile(file) and not file.is_symlink():  # noqa: PTH113 (it raises no PermissionError)
                yield file


def _is_text(file: Path) -> bool:
    with file.open("rb") as stream:
        return file.stat().st_size <= TEXT_BYTES_MAX and b"\0" not in stream.read(SNIFF_BYTES)


def _scrub_file(file: Path, mask: Mask) -> None:
    data = file.read_bytes()
    masked = mask.data(data)
    if masked != data:
        file.chmod(file.stat().st_mode | stat.S_IWUSR)
        file.write_bytes(masked)


def _scrub_rows(file: Path, row_type: type[Row], mask: Mask, masked: Callable[[Row], Row]) -> None:
    data = file.read_bytes()
    if not mask.may_occur_in(data):
        return
    rows, torn = read_rows(file, row_type)
    file.unlink()
    with closing(RowWriter(file)) as writer:
        writer.write([masked(row) for row in rows])
    if torn is not None:  # the checkers must still see that the record is incomplete
        with file.open("ab") as stream:
            stream.write(mask.data(data[torn.offset :]))
