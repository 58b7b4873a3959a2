"""Apply an image's layers to a directory.

Layers are untrusted. Every path is resolved as if the directory were the root, so no entry, link or whiteout reaches a
file outside it. Owners, set-id bits, extended attributes and device nodes are dropped.

A layer is a tar file. It deletes files of earlier layers with *whiteouts*: an entry ``.wh.NAME`` deletes NAME, and the
*opaque* whiteout empties its directory.
"""

import gzip
import hashlib
import os
import posixpath
import re
import shutil
import tarfile
from compression import zstd
from pathlib import Path
from typing import IO, Any

from harness.errors import UserError
from harness.systems.root_files.paths import resolve_in

LIMIT_VARIABLE = "TORTURE_IMAGE_GB"
LIMIT_GB = 8
ENTRY_BYTES = 16 << 10
"""Each entry counts as at least this size, which limits an image to 65,536 entries per GB."""
EXPANSION_MAX = 200
EXPANSION_FREE_BYTES = 256 << 20
"""An archive may unpack to ``EXPANSION_MAX`` times its size or to ``EXPANSION_FREE_BYTES``, whichever is larger."""
METADATA_BYTES_MAX = 4 << 20
DEPTH_MAX = 200
WHITEOUT = ".wh."
OPAQUE = ".wh..wh..opq"
_METADATA_TYPES = b"xgXLK"
"""The type flags of tar's extended headers (x, g, X) and long names (L, K)."""
CHUNK_BYTES = 1 << 20
ZSTD_FRAME = re.compile(rb"\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18")
"""The start of a data frame, or of a skippable one."""


class ImageError(UserError):
    """An image cannot be found, read or unpacked."""


class Budget:
    """The number of bytes that may still be unpacked from an image.

    Sizes are charged before anything is read or written.
    """

    def __init__(self, archive_bytes: int | None = None) -> None:
        self._left = LIMIT_GB << 30
        self._limit = f"{LIMIT_GB} GB"
        chosen = os.environ.get(LIMIT_VARIABLE)
        if chosen:
            try:
                self._left, self._limit = int(float(chosen) * 2**30), f"{chosen} GB"
            except ValueError, OverflowError:
                raise ImageError(f"{LIMIT_VARIABLE}={chosen} is not a number of gigabytes") from None
        elif archive_bytes is not None and archive_bytes * EXPANSION_MAX < self._left:
            self._left = max(EXPANSION_FREE_BYTES, archive_bytes * EXPANSION_MAX)
            self._limit = f"{self._left >> 20} MB for an archive of {archive_bytes:,} bytes"

    def charge(self, size: int) -> None:
        self._left -= max(size, ENTRY_BYTES)
        if self._left < 0:
            raise ImageError(
                f"it is too large: unpacked, it exceeds the limit of {self._limit} (each file counts as at least "
                f"{ENTRY_BYTES >> 10} KB); to allow more, set {LIMIT_VARIABLE} to a number of gigabytes"
            )


class Header(tarfile.TarInfo):
    """A tar header with a size limit, because ``tarfile`` reads long names and extended headers into memory."""

    def _proc_member(self, archive: tarfile.TarFile) -> Any:
        """``tarfile`` leaves this hook to its subclasses. It is called before a header's data is read."""
        if self.size < 0 or (self.type in _METADATA_TYPES and self.size > METADATA_BYTES_MAX):
            raise ImageError(f"it has a tar header that declares {self.size:,} bytes")
        return super()._proc_member(archive)  # type: ignore[misc]


def apply_layer(layer: IO[bytes], root: Path, budget: Budget, algorithm: str = "sha256") -> str:
    """Unpack a seekable, possibly compressed tar file onto ``root``. Returns the digest of the uncompressed bytes."""
    stream = _Hashing(_decompressed(layer), algorithm)
    writer = _Writer(root)
    with tarfile.open(fileobj=stream, mode="r|", tarinfo=Header, bufsize=1 << 16) as archive:  # type: ignore[call-overload]
        for member in archive:
            budget.charge(member.size)
            writer.add(member, archive)
    while padding := stream.read(CHUNK_BYTES):
        budget.charge(len(padding))
    return f"{algorithm}:{stream.hash.hexdigest()}"


def _decompressed(layer: IO[bytes]) -> Any:
    magic = layer.read(4)
    layer.seek(0)
    if ZSTD_FRAME.fullmatch(magic):
        return zstd.open(layer)
    return gzip.open(layer) if magic.startswith(b"\x1f\x8b") else layer


class _Hashing:
    def __init__(self, stream: IO[bytes], algorithm: str) -> None:
        self._stream = stream
        self.hash = hashlib.new(algorithm)
        self._padding = bytes(2 * tarfile.BLOCKSIZE)
        """Zeros supplied at EOF, because `umoci insert` does not pad the last entry.

        The digest still detects truncation.
        """

    def read(self, size: int) -> bytes:
        data = self._stream.read(size)
        self.hash.update(data)
        if not data:
            data, self._padding = self._padding, b""
        return data


class _Writer:
    """Applies the entries of one layer below ``root``."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._added = {root}
        """The paths that this layer has added. Whiteouts apply only to earlier layers."""

    def add(self, member: tarfile.TarInfo, archive: tarfile.TarFile) -> None:
        path = self._resolve(member.name)
        if path == self._root:
            return
        if path.name == OPAQUE:
            self._make_parents(path)
            self._hide(path.parent)
        elif path.name.startswith(WHITEOUT):
            name = path.name.removeprefix(WHITEOUT)
            if name in ("", ".", ".."):
                raise ImageError(f"its entry {member.name!r} is not a valid whiteout")
            self._hide(path.with_name(name))
        else:
            self._make_parents(path)
            self._added.add(path)
            if not (member.isdir() and _is_directory(path)):
                _remove(path)
            self._create(path, member, archive)

    def _resolve(self, name: str) -> Path:
        """Resolve a member's name, following links in all components but the last."""
        clean = posixpath.normpath(name.lstrip("/"))
        if clean.partition("/")[0] == "..":
            raise ImageError(f"its entry {name!r} leads outside the image")
        parent, base = posixpath.split(clean)
        path = resolve_in(self._root, parent) / base
        if len(path.parts) > DEPTH_MAX:
            raise ImageError(f"its entry {name!r:.200} is nested more than {DEPTH_MAX} directories deep")
        return path

    def _make_parents(self, path: Path) -> None:
        if path.parent not in self._added:
            self._make_parents(path.parent)
            path.parent.mkdir(0o755, exist_ok=True)
            self._added.add(path.parent)

    def _create(self, path: Path, member: tarfile.TarInfo, archive: tarfile.TarFile) -> None:
        if member.isdir():
            path.mkdir(exist_ok=True)
            path.chmod(member.mode & 0o1777 | 0o700)
        elif member.issym():
            path.symlink_to(member.linkname)
        elif member.isfifo():
            os.mkfifo(path)
            path.chmod(member.mode & 0o777 | 0o600)
        elif member.islnk():
            os.link(self._resolve(member.linkname), path, follow_symlinks=False)
        elif member.isreg() and (content := archive.extractfile(member)) is not None:
            with path.open("xb") as file:
                shutil.copyfileobj(content, file, CHUNK_BYTES)
            path.chmod(member.mode & 0o777 | 0o600)
            os.utime(path, (member.mtime, member.mtime))

    def _hide(self, path: Path) -> None:
        """Delete what earlier layers have put at or below the path."""
        if path not in self._added:
            _remove(path)
        elif _is_directory(path):
            for child in list(path.iterdir()):
                self._hide(child)


def _is_directory(path: Path) -> bool:
    return not path.is_symlink() and path.is_dir()


def _remove(path: Path) -> None:
    if _is_directory(path):
        shutil.rmtree(path)
    elif os.path.lexists(path):
        path.unlink()
