"""Read one file as UTF-8 with LF line endings and no byte-order mark.

The input may be UTF-16 or UTF-32, have CR or CRLF line endings, and be packed with gzip, bzip2, xz or zstd. A code
page cannot be detected, so it needs ``encoding``.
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
from compression import zstd
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import IO, Any, BinaryIO, cast

from harness.foreign.histories.events import FormatError
from harness.foreign.histories.limits import MAX_LINE_BYTES, expect_unpacked_size, expect_within_limits
from harness.host.temporary import TemporaryDirectory

HEAD_BYTES = 1 << 16
"""How many bytes are inspected to detect the format."""
CHUNK_BYTES = 1 << 20
GZIP = b"\x1f\x8b"
DECOMPRESSORS: dict[bytes, Callable[[Any], Any]] = {
    GZIP: gzip.open,
    b"BZh": bz2.open,
    b"\xfd7zXZ": lzma.open,
    b"\x28\xb5\x2f\xfd": zstd.open,
}
DAMAGE_ERRORS = (
    EOFError,
    zlib.error,
    lzma.LZMAError,
    zstd.ZstdError,
    gzip.BadGzipFile,
    zipfile.BadZipFile,
    tarfile.TarError,
)
_MAGIC_BYTES = max(map(len, DECOMPRESSORS))
_MAX_COMPRESSION_LAYERS = 3
_FENCE = re.compile(r"^```\w*$", re.MULTILINE)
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
        self.encoding = _encoding_of(head, encoding)
        is_plain = self.encoding == "utf-8" and b"\r" not in head and b"```" not in head[:100]
        self._plain_copy = None if is_plain else self._write_plain_copy()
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
        except DAMAGE_ERRORS as error:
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
        if self._plain_copy is None:
            return cast("BinaryIO", self._open_decompressed())
        return self._files.enter_context(self._plain_copy.open("rb"))

    def _write_plain_copy(self) -> Path:
        """Convert the text once, because it is read several times."""
        path = self._files.enter_context(TemporaryDirectory()) / "text"
        # Bad UTF-8 passes through, so that the format's reader reports it with its line.
        errors = "surrogateescape" if self.encoding.startswith("utf-8") else "strict"
        text = io.TextIOWrapper(self._open_decompressed(), self.encoding, errors)
        line = 1
        with self._reporting_damage(), text, path.open("wb") as copy:
            try:
                while piece := text.read(CHUNK_BYTES):
                    copy.write(_FENCE.sub("", piece).encode(errors="surrogateescape"))
                    expect_unpacked_size(self.name, copy.tell(), self._stored_bytes)
                    line += piece.count("\n")
            except UnicodeError as error:
                raise FormatError(self.name, line, f"the file is not valid {self.encoding}: {error}") from None
        return path


def _encoding_of(head: bytes, code_page: str | None) -> str:
    """The user's code page applies to each file whose first bytes do not show a Unicode encoding."""
    encoding = json.detect_encoding(head)
    if encoding != "utf-8" or code_page is None:
        return encoding
    try:
        return codecs.lookup(code_page).name
    except LookupError:
        raise ValueError(
            f"--encoding {code_page}: no such encoding; common ones are cp1252, latin-1, gb18030"
        ) from None
