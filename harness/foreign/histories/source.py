"""Find the files of a history, given a file, a folder of Jepsen's store, or a zip or tar archive.

Each becomes a ``Part``, which decompresses and decodes it. Only etcd's reports have several, one for each client.
"""

import itertools
import re
import tarfile
import zipfile
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path, PurePosixPath
from typing import Any, Self

from harness.foreign.histories.events import FormatError
from harness.foreign.histories.limits import expect_file_size, expect_unpacked_size
from harness.foreign.histories.text_file import DAMAGE_ERRORS, Part

JEPSEN_BINARY = b"JEPSEN"
"""The magic number of Jepsen's binary file, test.jepsen."""
UNSUPPORTED_FORMATS = {
    JEPSEN_BINARY: "this is Jepsen's binary file; pass the history.edn in the same directory",
    b"7z\xbc\xaf\x27\x1c": "it is packed with 7-Zip; unpack it first",
    b"\xd0\xcf\x11\xe0": "this is an Excel workbook; save the sheet as CSV UTF-8",
    b"SQLite format 3\0": "this is an SQLite database; export the table as CSV or JSON",
    b"PAR1": "this is a Parquet file; export the table as CSV or JSON lines",
    b"%PDF": "this is a PDF, not a history",
}
"""The error message for each unsupported binary format, keyed by its magic number."""
HISTORY_FILE_NAMES = (
    "history.edn",
    "history.json",
    "history.jsonl",
    "history.txt",
    "jepsen.log",
    "jepsen.log.json",
    "operations.json",
)
"""The history files of a stored Jepsen test, in order of preference."""
BINARY_FILE_NAMES = ("test.jepsen", "test.fressian")
"""Files that only Jepsen can read."""
_SUFFIXES = (".edn", ".json", ".jsonl", ".ndjson", ".csv", ".tsv", ".txt", ".log")
_NOT_HISTORIES = frozenset({"results", "test", "plan", "env", "package", "readme", "options", "watch", "config"})
"""Stems of files that are often stored next to a history."""


def is_history_folder(path: Path) -> bool:
    """Whether a folder holds another tool's history rather than a run of this harness."""
    if not path.is_dir() or any((path / name).exists() for name in ("plan.json", "campaign.json")):
        return False
    if any(path.glob("*/plan.json")) or any(path.glob("*/*/plan.json")):
        return False
    files = itertools.islice((file for file in path.rglob("*") if file.is_file()), 10_000)
    return any(_base_name(file.name) in HISTORY_FILE_NAMES or file.name in BINARY_FILE_NAMES for file in files)


class HistorySource:
    """A context manager for the text files of the history at a path.

    Raises FormatError if there is none, or several.
    """

    def __init__(self, path: Path, encoding: str | None = None) -> None:
        self.path = path
        self.encoding = encoding
        self._files = ExitStack()
        self.other_files: list[str] = []
        """The files of the folder or archive that are not in ``parts``."""
        self.open_other: Callable[[str], Part]
        self.has_client_folders = False
        """Whether it is a whole report of etcd's robustness tests."""
        with ExitStack() as on_error:
            on_error.push(self._files)
            self.parts = self._parts()
            on_error.pop_all()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._files.close()

    @property
    def name(self) -> str:
        return self.parts[0].name if len(self.parts) == 1 else str(self.path)

    def _parts(self) -> list[Part]:
        path = self.path
        if path.is_dir():
            files = {str(file.relative_to(path)): file for file in sorted(path.rglob("*")) if file.is_file()}
            names = choose_files(list(files), path, "the folder")
            return self._open_chosen(names, list(files), lambda name: self._file_part(files[name]))
        with path.open("rb") as file:
            head = file.read(512)
        _refuse_known_binary(path, head)
        if head.startswith(b"PK\x03\x04"):
            return self._zip_parts()
        if _is_tar(path):
            return self._tar_parts()
        part = self._file_part(path)
        _refuse_known_binary(path, part.head)
        return [part]

    def _open_chosen(self, chosen: list[str], names: list[str], open_part: Callable[[str], Part]) -> list[Part]:
        self.other_files = [name for name in _visible(names) if name not in chosen]
        self.open_other = open_part
        self.has_client_folders = bool(_CLIENT.search(chosen[0]))
        return list(map(open_part, chosen))

    def _file_part(self, file: Path) -> Part:
        size = file.stat().st_size
        expect_file_size(file, size)
        return Part(str(file), lambda: file.open("rb"), self.encoding, self._files, size)

    def _member_part(self, name: str, open_member: Callable[[str], Any]) -> Part:
        size = self.path.stat().st_size
        return Part(f"{self.path}/{name}", partial(open_member, name), self.encoding, self._files, size)

    def _zip_parts(self) -> list[Part]:
        path = self.path
        try:
            archive = self._files.enter_context(zipfile.ZipFile(path))
            names = [item.filename for item in archive.infolist() if not item.is_dir()]
            if "[Content_Types].xml" in names:
                raise FormatError(path, 1, "this is an Office workbook or document; save it as CSV UTF-8")
            chosen = choose_files(names, path, "the archive")
            expect_unpacked_size(path, sum(archive.getinfo(name).file_size for name in chosen), path.stat().st_size)
            return self._open_chosen(chosen, names, lambda name: self._member_part(name, archive.open))
        except (zipfile.BadZipFile, RuntimeError, NotImplementedError) as error:
            raise FormatError(path, 1, f"the zip cannot be read: {error}") from None

    def _tar_parts(self) -> list[Part]:
        path = self.path
        try:
            archive = self._files.enter_context(tarfile.open(path))  # noqa: SIM115
            names, size = [], 0
            for item in archive:  # check sizes header by header: listing all members would decompress everything
                size += item.size + tarfile.BLOCKSIZE
                expect_unpacked_size(path, size, path.stat().st_size)
                if item.isfile():
                    names.append(item.name)
            chosen = choose_files(names, path, "the archive")
            return self._open_chosen(chosen, names, lambda name: self._member_part(name, archive.extractfile))
        except (OSError, *DAMAGE_ERRORS) as error:
            raise FormatError(path, 1, f"the archive cannot be read: {error}") from None


def _refuse_known_binary(path: Path | str, head: bytes) -> None:
    for magic, why in UNSUPPORTED_FORMATS.items():
        if head.startswith(magic):
            raise FormatError(path, 1, why)


def _is_tar(path: Path) -> bool:
    try:
        return tarfile.is_tarfile(path)
    except (OSError, *DAMAGE_ERRORS):
        return False


_HIDDEN = re.compile(r"(?:^|/)(?:\.|__MACOSX)")
_CLIENT = re.compile(r"(?:^|/)client-\d+/operations\.json$")
"""A client's file in an etcd robustness report."""


def choose_files(names: list[str], path: Path, what: str) -> list[str]:
    """The history files of a folder or archive. Prefers Jepsen's file names, and among those the least nested."""
    names = _visible(names)
    clients = [name for name in names if _CLIENT.search(name)]
    if clients:
        tests = {_CLIENT.split(name)[0] for name in clients}
        _expect_one(sorted(tests), path, what)
        return clients
    for wanted in HISTORY_FILE_NAMES:
        matching = [name for name in names if _base_name(name) == wanted]
        if matching:
            least = min(name.count("/") for name in matching)
            return _expect_one([name for name in matching if name.count("/") == least], path, what)
    texts = [name for name in names if PurePosixPath(_base_name(name)).suffix in _SUFFIXES]
    texts = [name for name in texts if _base_name(name).split(".")[0] not in _NOT_HISTORIES]
    if texts:
        return _expect_one(texts, path, what)
    if any(_base_name(name) in BINARY_FILE_NAMES for name in names):
        raise FormatError(path, 1, f"{what} has only Jepsen's binary file, which cannot be read; add its history.edn")
    if len(names) == 1:
        return names
    raise FormatError(path, 1, f"{what} holds no history; expected {', '.join(HISTORY_FILE_NAMES[:5])} or the like")


def _visible(names: list[str]) -> list[str]:
    return [name for name in names if not _HIDDEN.search(str(PurePosixPath(name)))]


def _base_name(name: str) -> str:
    """The lower-case file name, without directory and compression suffix."""
    return re.sub(r"\.(gz|bz2|xz|zst)$", "", PurePosixPath(name).name.lower())


def _expect_one(names: list[str], path: Path, what: str) -> list[str]:
    if len(names) > 1:
        shown = ", ".join(names[:3]) + (", …" if len(names) > 3 else "")
        raise FormatError(path, 1, f"{what} holds {len(names)} histories ({shown}); pass one of them")
    return names
