"""Removes secrets from a finished run's directory, before it is reported.

The nodes' output is already masked while it is captured, as far as its secrets are known by then. This pass covers the
others, what clients and hooks wrote, and the text files and secret files on the nodes' disks. Other binary files there
stay as they are, because a change would break their checksums.
"""

import os
import stat
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.record import assertions
from harness.record.file_operations import FILE, read_file_operations, write_file_operations
from harness.record.observations import DISK_AT_START
from harness.record.redaction.masking import Mask
from harness.record.redaction.output import evident_secrets
from harness.record.redaction.secret_files import has_secret_name, likely_secret_files, secrets_in_files
from harness.record.rows import FaultEvent, Operation, RowWriter, read_rows
from harness.record.search_files import SITES
from harness.record.unmasked_logs import has_unmasked_logs
from harness.record.wire import WIRE
from nemesis.triggers.file_names import NUMBER

TEXT_BYTES_MAX = 64 << 20
SNIFF_BYTES = 8192
_TEXT_FOLDERS = ("logs", assertions.FOLDER)
_DISKS = (Path("data"), DISK_AT_START)


def secrets_in_record(directory: Path) -> dict[str, str]:
    """Value -> name: the secrets in files on the nodes' disks, and the keys and tokens that were logged or sent."""
    on_disks = (file for disk in _disks(directory) for file in likely_secret_files(disk) if not file.is_symlink())
    secrets = secrets_in_files(on_disks)
    for file in [*_regular_files(directory / "logs"), *directory.glob(str(WIRE))]:
        secrets = evident_secrets(file.read_bytes()) | secrets
    return secrets


def may_change_checks(directory: Path, mask: Mask) -> bool:
    """Whether masking has changed something that the checks read, or ``scrub_run`` may."""
    if has_unmasked_logs(directory):
        return True
    if not mask:
        return False
    texts = (file.read_bytes() for folder in _TEXT_FOLDERS for file in _regular_files(directory / folder))
    encoded = [
        *_regular_files(directory / "history"),
        *_regular_files(directory / "faults"),
        *directory.glob(str(WIRE)),
    ]
    return any(mask.data(text) != text for text in texts) or any(mask.may_occur_in(one.read_bytes()) for one in encoded)


def scrub_run(directory: Path, mask: Mask) -> None:
    """Call this when no process of the run is left. Raises OSError."""
    if not mask:
        return
    for folder in _TEXT_FOLDERS:
        for file in _regular_files(directory / folder):
            _scrub_file(file, mask)
    for disks in _DISKS:
        for file in _regular_files(directory / disks):
            with suppress(PermissionError):  # a node may have made it unreadable
                if has_secret_name(file.name) or _is_text(file):
                    _scrub_file(file, mask)
    for name in (WIRE, SITES):
        _scrub_json_lines(directory / name, mask)
    for file in _regular_files(directory / "history"):
        _scrub_rows(file, Operation, mask, lambda row: replace(row, error=mask.nested(row.error)))
    for file in _regular_files(directory / "faults"):
        _scrub_rows(file, FaultEvent, mask, lambda row: replace(row, evidence=mask.nested(row.evidence)))
    _scrub_file_operations(directory, mask)


def _scrub_file_operations(directory: Path, mask: Mask) -> None:
    """The shrinker makes triggers of these names."""
    if not (directory / FILE).is_file() or not mask.may_occur_in((directory / FILE).read_bytes()):
        return
    operations = read_file_operations(directory)
    paths = {path for operation in operations for path in operation.paths}
    patterns = {path: mask.file_pattern(path, NUMBER) for path in paths}
    masked = (one._replace(paths=tuple(patterns[path] for path in one.paths)) for one in operations)
    write_file_operations(directory, masked)


def _disks(directory: Path) -> list[Path]:
    folders = [*(directory / "data").glob("*"), directory / DISK_AT_START]
    return sorted(folder for folder in folders if not folder.is_symlink())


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


def _scrub_json_lines(file: Path, mask: Mask) -> None:
    """Masking the bytes could divide an escape sequence."""
    data = file.read_bytes() if file.is_file() else b""
    if not mask.may_occur_in(data):
        return
    lines = []
    for line in data.splitlines():
        if mask.may_occur_in(line):
            try:
                line = msgspec.json.encode(mask.nested(msgspec.json.decode(line)))
            except msgspec.DecodeError:  # the record was cut
                line = mask.data(line)
        lines.append(line + b"\n")
    file.write_bytes(b"".join(lines))


def _scrub_rows[Row: msgspec.Struct](file: Path, row_type: type[Row], mask: Mask, masked: Callable[[Row], Row]) -> None:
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
