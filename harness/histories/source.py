"""Open a history from a file, a folder of Jepsen's store, or an archive. All unpacking and decoding happens here.

The result is always UTF-8 with ``\n`` line endings and no byte-order mark. The input may be UTF-16 or UTF-32, have CR
or CRLF line endings, and be packed with gzip, bzip2, xz, zip or tar. A code page cannot be detected, so it needs
``encoding``.
"""

import bz2
import codecs
import gzip
import io
import itertools
import lzma
import re
import tarfile
import zipfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path, PurePosixPath
from typing import IO, Any, BinaryIO, Self, cast

from harness.histories.events import FormatError
from harness.histories.limits import MAX_LINE_BYTES, expect_unpacked_size, expect_within_limits

HEAD_BYTES = 1 << 16
"""How many bytes are inspected to detect the encoding and the format."""
CHUNK_BYTES = 1 << 20
JEPSEN_BINARY = b"JEPSEN"
"""The magic number of Jepsen's binary file, test.jepsen."""
BYTE_ORDER_MARKS = (
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)
GZIP = b"\x1f\x8b"
DECOMPRESSORS: dict[bytes, Callable[[Any], Any]] = {GZIP: gzip.open, b"BZh": bz2.open, b"\xfd7zXZ": lzma.open}
UNSUPPORTED_FORMATS = {
    JEPSEN_BINARY: "this is Jepsen's binary file; pass the history.edn in the same directory",
    b"\x28\xb5\x2f\xfd": "it is packed with zstd; unpack it first: zstd -dc FILE | torture check -",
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


class Part:
    """One text file, which can be opened repeatedly."""

    def __init__(
        self, name: str, opened: Callable[[], IO[bytes]], encoding: str | None, files: ExitStack, stored_bytes: int = 0
    ) -> None:
        self.name = name
        self._opened = opened
        self._files = files
        self._stored_bytes = stored_bytes
        with self._reporting_damage(), self._raw() as file:
            head = file.read(HEAD_BYTES)
        self._mark, self.encoding = detect_encoding(head, encoding)
        self._recoded = self.encoding != "utf-8" or b"\r" in head or b"```" in head[:100]
        self.blank_lines = 0
        """How many blank lines precede ``head``."""
        with self._reporting_damage(), self.open() as text:
            self.head = text.read(HEAD_BYTES)
            for pieces in range(MAX_LINE_BYTES // HEAD_BYTES):
                expect_unpacked_size(name, pieces * HEAD_BYTES, stored_bytes)
                blank = self.head.rfind(b"\n", 0, len(self.head) - len(self.head.lstrip())) + 1
                if not blank:
                    break
                self.blank_lines += self.head.count(b"\n", 0, blank)
                self.head = self.head[blank:] + text.read(blank)

    def expect_limits(self, *, bracketed: bool) -> None:
        """Raise FormatError if the text exceeds a limit. ``bracketed``: it is JSON or EDN."""
        with self._reporting_damage(), self.open() as text:
            expect_within_limits(text, self.name, self._stored_bytes, bracketed=bracketed)

    @contextmanager
    def _reporting_damage(self) -> Iterator[None]:
        try:
            yield
        except (EOFError, zlib.error, lzma.LZMAError, gzip.BadGzipFile, zipfile.BadZipFile, tarfile.TarError) as error:
            raise FormatError(self.name, 1, f"the archive is damaged or incomplete: {error}") from None

    def _raw(self) -> IO[bytes]:
        """The decompressed bytes, even if they were compressed twice."""
        file = self._files.enter_context(self._opened())
        for _ in range(3):
            start = file.read(6)
            file.seek(0)
            decompress = next(
                (decompress for magic, decompress in DECOMPRESSORS.items() if start.startswith(magic)), None
            )
            if decompress is None:
                break
            file = self._files.enter_context(decompress(file))
        return file

    def open(self) -> BinaryIO:
        """The text from the start, as UTF-8 with LF line endings."""
        file = self._raw()
        file.seek(self._mark)
        if not self._recoded:
            return cast("BinaryIO", file)
        return cast("BinaryIO", io.BufferedReader(_Recoded(file, self.encoding, self.name), CHUNK_BYTES))


_FENCE = re.compile(rb"^```\w*$", re.MULTILINE)
"""A Markdown code fence around pasted text."""


class _Recoded(io.RawIOBase):
    """Bytes of any encoding, read as UTF-8; CRLF and CR become LF."""

    def __init__(self, file: IO[bytes], encoding: str, name: str) -> None:
        self._file = file
        self._pending = b""
        self._pieces = filter(None, self._recode(encoding, name))

    def _recode(self, encoding: str, name: str) -> Iterator[bytes]:
        # UTF-8 passes through byte by byte, so that the format's reader reports bad bytes with their line.
        source, target = ("latin-1", "latin-1") if encoding == "utf-8" else (encoding, "utf-8")
        decoder = io.IncrementalNewlineDecoder(codecs.getincrementaldecoder(source)(), translate=True)
        line = 1
        while True:
            piece = self._file.read(CHUNK_BYTES)
            try:
                text = decoder.decode(piece, final=not piece)
            except UnicodeDecodeError as error:
                raise FormatError(name, line, f"the file is not valid {encoding}: {error.reason}") from None
            line += text.count("\n")
            yield _FENCE.sub(b"", text.encode(target, "replace"))
            if not piece:
                return

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: bytearray) -> int:  # type: ignore[override]
        self._pending = self._pending or next(self._pieces, b"")
        count = min(len(buffer), len(self._pending))
        buffer[:count] = self._pending[:count]
        self._pending = self._pending[count:]
        return count

    def close(self) -> None:
        self._file.close()
        super().close()


def detect_encoding(head: bytes, encoding: str | None = None) -> tuple[int, str]:
    """(length of the byte-order mark, encoding), from the mark or from the zero bytes between letters."""
    for mark, name in BYTE_ORDER_MARKS:
        if head.startswith(mark):
            return len(mark), name
    if encoding is not None:
        try:
            return 0, codecs.lookup(encoding).name
        except LookupError:
            raise ValueError(
                f"--encoding {encoding}: no such encoding; common ones are cp1252, latin-1, gb18030"
            ) from None
    sample = head[:1000]
    if b"\0" in sample and len(sample) > 3:
        even = sample[0::2].count(0)
        odd = sample[1::2].count(0)
        half = len(sample) // 2
        if odd > 0.6 * half and even < 0.1 * half:
            return 0, "utf-16-le"
        if even > 0.6 * half and odd < 0.1 * half:
            return 0, "utf-16-be"
    return 0, "utf-8"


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
    Raises FormatError if there is none, or several."""

    def __init__(self, path: Path, encoding: str | None = None) -> None:
        self.path = path
        self.encoding = encoding
        self._files = ExitStack()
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
            return [self._file_part(files[name]) for name in names]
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

    def _file_part(self, file: Path) -> Part:
        return Part(str(file), lambda: file.open("rb"), self.encoding, self._files, file.stat().st_size)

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
            names = choose_files(names, path, "the archive")
            expect_unpacked_size(path, sum(archive.getinfo(name).file_size for name in names), path.stat().st_size)
            return [self._member_part(name, archive.open) for name in names]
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
            return [self._member_part(name, archive.extractfile) for name in choose_files(names, path, "the archive")]
        except (tarfile.TarError, EOFError, OSError) as error:
            raise FormatError(path, 1, f"the archive cannot be read: {error}") from None


def _refuse_known_binary(path: Path | str, head: bytes) -> None:
    for magic, why in UNSUPPORTED_FORMATS.items():
        if head.startswith(magic):
            raise FormatError(path, 1, why)


def _is_tar(path: Path) -> bool:
    try:
        return tarfile.is_tarfile(path)
    except (OSError, EOFError, zlib.error, lzma.LZMAError):
        return False


_HIDDEN = re.compile(r"(?:^|/)(?:\.|__MACOSX)")
_CLIENT = re.compile(r"(?:^|/)client-\d+/operations\.json$")
"""A client's file in an etcd robustness report."""


def choose_files(names: list[str], path: Path, what: str) -> list[str]:
    """The history files of a folder or archive. Prefers Jepsen's file names, and among those the least nested."""
    names = [name for name in names if not _HIDDEN.search(str(PurePosixPath(name)))]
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


def _base_name(name: str) -> str:
    """The lower-case file name, without directory and compression suffix."""
    return re.sub(r"\.(gz|bz2|xz)$", "", PurePosixPath(name).name.lower())


def _expect_one(names: list[str], path: Path, what: str) -> list[str]:
    if len(names) > 1:
        shown = ", ".join(names[:3]) + (", …" if len(names) > 3 else "")
        raise FormatError(path, 1, f"{what} holds {len(names)} histories ({shown}); pass one of them")
    return names
