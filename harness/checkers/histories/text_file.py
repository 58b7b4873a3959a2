"""Read one file as UTF-8 with LF line endings and no byte-order mark.

The input may be UTF-16 or UTF-32, have CR or CRLF line endings, and be packed with gzip, bzip2 or xz. A code page
cannot be detected, so it needs ``encoding``.
"""

import bz2
import codecs
import gzip
import io
import json
import lzma
import re
import tarfile
import zipfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import IO, Any, BinaryIO, cast

from harness.checkers.histories.events import FormatError
from harness.checkers.histories.limits import MAX_LINE_BYTES, expect_unpacked_size, expect_within_limits

HEAD_BYTES = 1 << 16
"""How many bytes are inspected to detect the format."""
CHUNK_BYTES = 1 << 20
GZIP = b"\x1f\x8b"
DECOMPRESSORS: dict[bytes, Callable[[Any], Any]] = {GZIP: gzip.open, b"BZh": bz2.open, b"\xfd7zXZ": lzma.open}
_MAGIC_BYTES = max(map(len, DECOMPRESSORS))
_MAX_COMPRESSION_LAYERS = 3
_FENCE = re.compile(rb"^```\w*$", re.MULTILINE)
"""A Markdown code fence around pasted text."""


class Part:
    """One text file of a history, which can be opened repeatedly.

    ``opened`` opens the stored bytes, and ``files`` closes all that is opened. ``stored_bytes`` is the size on disk,
    which limits the unpacked size; 0 means no limit.
    """

    def __init__(
        self, name: str, opened: Callable[[], IO[bytes]], encoding: str | None, files: ExitStack, stored_bytes: int = 0
    ) -> None:
        self.name = name
        self._opened = opened
        self._files = files
        self._stored_bytes = stored_bytes
        with self._reporting_damage(), self._open_decompressed() as file:
            head = file.read(HEAD_BYTES)
        self._mark_bytes = len(codecs.BOM_UTF8) if head.startswith(codecs.BOM_UTF8) else 0
        self.encoding = _encoding_of(head, encoding)
        self._needs_recoding = self.encoding != "utf-8" or b"\r" in head or b"```" in head[:100]
        with self._reporting_damage(), self.open() as text:
            self.head, self.blank_lines = self._read_head(text)

    def _read_head(self, text: BinaryIO) -> tuple[bytes, int]:
        """Skip blank lines. Returns the next ``HEAD_BYTES``, which reveal the format, and the number skipped."""
        head = text.read(HEAD_BYTES)
        blank_lines = 0
        for refills in range(MAX_LINE_BYTES // HEAD_BYTES):
            expect_unpacked_size(self.name, refills * HEAD_BYTES, self._stored_bytes)
            leading_space = len(head) - len(head.lstrip())
            blank_bytes = head.rfind(b"\n", 0, leading_space) + 1
            if not blank_bytes:
                break
            blank_lines += head.count(b"\n", 0, blank_bytes)
            head = head[blank_bytes:] + text.read(blank_bytes)
        return head, blank_lines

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

    def _open_decompressed(self) -> IO[bytes]:
        """The decompressed bytes, even if they were compressed twice."""
        file = self._files.enter_context(self._opened())
        for _ in range(_MAX_COMPRESSION_LAYERS):
            start = file.read(_MAGIC_BYTES)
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
        file = self._open_decompressed()
        file.seek(self._mark_bytes)
        if not self._needs_recoding:
            return cast("BinaryIO", file)
        return cast("BinaryIO", io.BufferedReader(_Recoded(file, self.encoding, self.name), CHUNK_BYTES))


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


def _encoding_of(head: bytes, code_page: str | None) -> str:
    """The user's code page applies to each file whose first bytes do not show a Unicode encoding."""
    encoding = json.detect_encoding(head)
    if encoding != "utf-8" or code_page is None:
        return encoding.removesuffix("-sig")
    try:
        return codecs.lookup(code_page).name
    except LookupError:
        raise ValueError(
            f"--encoding {code_page}: no such encoding; common ones are cp1252, latin-1, gb18030"
        ) from None
