"""The cache of unpacked images, in ``$XDG_CACHE_HOME/paxos-torture/images``.

DIGEST/root/         the files; nodes see them through an overlay and never change them
DIGEST/config.json   how to run the image; its modification time is the last use
known/KEY            the image digest last found for a file, directory or image name (KEY is a hash of it)
incoming/            the image that is being unpacked, while the cache's lock file is held
"""

import fcntl
import functools
import hashlib
import os
import re
import shutil
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import msgspec

from harness.host.files import cache_directory, write_atomically
from harness.programs.servers.containers.images import fetch
from harness.programs.servers.containers.images.formats import Config, has_manifest, open_image, walk
from harness.programs.servers.containers.images.layers import ImageError

CACHE_BYTES_MAX = 20 << 30
IN_USE_S = 6 * 3600
"""An image that was used this recently is never evicted, because a run may still have it mounted."""
DIGEST = re.compile(r"sha256:([0-9a-f]{64})")
FILE_NAME = re.compile(r"[./~].*|[^:]*\.(tar|tgz|gz|xz|bz2|zst|oci)(:.*)?|.*/")
"""Image names that look like paths. If no such file exists, that is an error; no registry is tried."""
REGISTRY_NAME = re.compile(r"\w[\w.:/@+-]*")


class Unpacked(NamedTuple):
    digest: str
    root: Path
    config: Config


def cached(digest: str) -> Unpacked | None:
    match = DIGEST.fullmatch(digest)
    if match is None:
        return None
    entry = _cache_directory() / match[1]
    try:
        config = msgspec.json.decode((entry / "config.json").read_bytes(), type=Config)
        os.utime(entry / "config.json")
    except OSError, msgspec.DecodeError:
        return None
    return Unpacked(digest, entry / "root", config) if (entry / "root").is_dir() else None


def obtain(name: str, folder: Path) -> Unpacked:
    """The image that the name now refers to, unpacked. Paths are relative to ``folder``. Raises ImageError."""
    try:
        found = local_image(name, folder)
        if found:
            return _from_path(*found)
        if FILE_NAME.fullmatch(name) or not REGISTRY_NAME.fullmatch(name):
            raise ImageError(f"{folder / name} does not exist; create it with `docker save -o FILE IMAGE`")
        return _fetched(name, folder, _cache_directory())
    except ImageError as error:
        raise ImageError(f"image {name}: {error}") from None
    except OSError as error:
        raise ImageError(f"image {name}: it cannot be unpacked into {_cache_directory()}: {error}") from None
    except Exception as error:  # tarfile, the decompressors and JSON of the wrong shape raise many kinds
        raise ImageError(
            f"image {name}: it is damaged or incomplete ({type(error).__name__}: {error!s:.300})"
        ) from None


def local_image(name: str, folder: Path) -> tuple[Path, str] | None:
    """The path and the tag, if the name is ``PATH`` or ``PATH:TAG``."""
    expanded = os.path.expanduser(name)  # noqa: PTH111
    whole = folder / expanded
    path, _, tag = expanded.partition(":")
    if whole.is_file() or whole.is_dir():
        return whole, ""
    is_image = (folder / path).is_dir() or FILE_NAME.fullmatch(path)  # for `etcd:3`, a file ./etcd may be a binary
    return (folder / path, tag) if is_image and has_manifest(folder / path) else None


def _from_path(path: Path, tag: str) -> Unpacked:
    entries = walk(path) if path.is_dir() else [(path, path.stat())]
    versions = [(file.name, status.st_ino, status.st_size, status.st_ctime_ns) for file, status in entries]
    key = ascii((str(path.resolve()), tag, versions))
    known = _recall(key)
    if known is None:
        with _incoming() as incoming:
            # Another process may have unpacked it while this one waited for the lock.
            known = _remember(key, _recall(key) or _unpack(path, tag, incoming))
    return known


@functools.cache
def _fetched(name: str, folder: Path, cache: Path) -> Unpacked:
    """Fetch the image once per process, so that all runs of a campaign use the same image.

    ``cache`` is only part of the key under which the result is kept.
    """
    failures = []
    for tool in fetch.tools_for(name):
        version = fetch.version(tool, name, folder)
        if version and (known := _recall(f"{tool} {name} {version}")):
            return known
        with _incoming() as incoming:
            try:
                fetch.save(tool, name, folder, incoming / "image.tar")
            except ImageError as error:
                failures.append(f"\n  {error}")
                continue
            unpacked = _unpack(incoming / "image.tar", "", incoming)
            return _remember(f"{tool} {name} {version or fetch.version(tool, name, folder)}", unpacked)
    why = "".join(failures) or " install docker, podman or skopeo, or name an archive from `docker save`"
    raise ImageError(f"there is no such file in {folder}, and it could not be fetched:{why}")


def _unpack(path: Path, tag: str, incoming: Path) -> Unpacked:
    with open_image(path, tag) as source:
        known = cached(source.digest)
        if known is not None:  # the source is the authority on the configuration
            write_atomically(known.root.with_name("config.json"), msgspec.json.encode(source.config))
            return known._replace(config=source.config)
        entry = incoming / "entry"
        final = _cache_directory() / source.digest.removeprefix("sha256:")
        (entry / "root").mkdir(parents=True)
        (entry / "root").chmod(0o755)
        source.unpack(entry / "root")
    (entry / "size").write_text(str(sum(status.st_size for _, status in walk(entry))))
    (entry / "config.json").write_bytes(msgspec.json.encode(source.config))
    shutil.rmtree(final, ignore_errors=True)
    entry.rename(final)
    _evict(incoming)
    return Unpacked(source.digest, final / "root", source.config)


def _evict(incoming: Path) -> None:
    """Evict the least recently used images that exceed ``CACHE_BYTES_MAX``.

    They are moved to ``incoming`` for deletion.
    """
    total = 0
    for config in sorted(_cache_directory().glob("*/config.json"), key=lambda path: -path.stat().st_mtime):
        with suppress(OSError, ValueError):
            total += int(config.with_name("size").read_text())
            if total > CACHE_BYTES_MAX and config.stat().st_mtime < time.time() - IN_USE_S:
                config.parent.rename(incoming / config.parent.name)


def _known_file(key: str) -> Path:
    versioned = f"{Config.__struct_fields__} {key}"  # when Config gains a field, each image is read again
    return _cache_directory() / "known" / hashlib.sha256(versioned.encode(errors="replace")).hexdigest()


def _recall(key: str) -> Unpacked | None:
    return cached(_known_file(key).read_text()) if _known_file(key).exists() else None


def _remember(key: str, unpacked: Unpacked) -> Unpacked:
    _known_file(key).parent.mkdir(exist_ok=True)
    _known_file(key).write_text(unpacked.digest)
    return unpacked


@contextmanager
def _incoming() -> Iterator[Path]:
    """Lock the cache and yield an empty directory, which is removed afterwards."""
    incoming = _cache_directory() / "incoming"
    with (_cache_directory() / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        shutil.rmtree(incoming, ignore_errors=True)
        incoming.mkdir()
        try:
            yield incoming
        finally:
            shutil.rmtree(incoming, ignore_errors=True)


def _cache_directory() -> Path:
    """Return the cache directory.

    Falls back to /tmp if the home directory is not writable, as in many CI containers.
    """
    usual = cache_directory("images")
    for path in (usual, Path(tempfile.gettempdir(), f"paxos-torture-images-{os.getuid()}")):
        with suppress(OSError):
            path.mkdir(0o700, parents=True, exist_ok=True)
            if path.lstat().st_uid == os.getuid():
                return path.resolve()
    raise ImageError(f"{usual} cannot be created; set XDG_CACHE_HOME to a directory that you own")
