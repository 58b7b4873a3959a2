"""The forms in which an image arrives.

It may be a ``docker save`` archive, an OCI layout (plain or in a tar file), or a directory.
"""

import hashlib
import os
import platform
import posixpath
import shutil
import stat
import tarfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import IO, Any, NamedTuple

import msgspec

from harness.programs.servers.containers.images.digests import algorithm_of, blob_name, verify
from harness.programs.servers.containers.images.layers import (
    DEPTH_MAX,
    METADATA_BYTES_MAX,
    Budget,
    Header,
    ImageError,
    apply_layer,
)
from harness.systems.root_files.paths import resolve_in

ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
OCI_TAG = "org.opencontainers.image.ref.name"
MANIFEST_TYPES = (
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)
PLATFORM = f"linux/{ARCHITECTURE}"
INDEX_DEPTH_MAX = 4
KERNEL_DIRECTORIES = ("dev", "proc", "sys")


class Config(msgspec.Struct, frozen=True, rename="pascal"):
    """How to run an image, as in the OCI image specification."""

    user: str | None = None
    env: list[str] | None = None
    entrypoint: list[str] | None = None
    cmd: list[str] | None = None
    working_dir: str | None = None
    volumes: dict[str, Any] | None = None
    stop_signal: str | msgspec.UnsetType | None = msgspec.UNSET
    """Left out of the encoding if unset, because the digests of directories in stored plans depend on the encoding."""
    healthcheck: dict[str, Any] | msgspec.UnsetType | None = msgspec.UNSET
    """Docker's extension of the specification."""

    def health_command(self) -> str | list[str] | None:
        """The image's HEALTHCHECK: a string for the shell, or the words of a command."""
        match (self.healthcheck or {}).get("Test"):
            case ["CMD-SHELL", str(script)]:
                return script
            case ["CMD", *words]:
                return [str(word) for word in words]
        return None


class Source(NamedTuple):
    digest: str
    """The image ID, which is the digest of its configuration. For a directory, a digest of its files."""
    config: Config
    unpack: Callable[[Path], None]
    """Unpacks the image's files into the given empty directory."""


def has_manifest(path: Path) -> bool:
    """Whether the path is an image archive or an OCI layout, rather than an unpacked root file system."""
    return path.is_file() or (path / "oci-layout").is_file()


@contextmanager
def open_image(path: Path, tag: str) -> Iterator[Source]:
    """Open the image at ``path``. If it holds several images, ``tag`` selects one; otherwise ``tag`` may be empty."""
    if not has_manifest(path):
        yield _directory(path)
    elif path.is_dir():
        yield _Manifests(partial(_open_file, path), _size(path)).source(tag)
    else:
        try:
            archive = tarfile.open(path, tarinfo=Header)  # noqa: SIM115
        except tarfile.ReadError:
            raise ImageError("it is not a tar archive; create one with `docker save -o FILE IMAGE`") from None
        with archive:
            budget = Budget(path.stat().st_size)
            members = {}
            for member in archive:
                budget.charge(member.size)
                members[posixpath.normpath(member.name)] = member
            yield _Manifests(partial(_open_member, archive, members), path.stat().st_size).source(tag)


def _open_file(directory: Path, name: str) -> IO[bytes]:
    path = resolve_in(directory, name)
    if not path.is_file():
        raise FileNotFoundError(f"{name!r} is missing")
    return path.open("rb")


def _open_member(archive: tarfile.TarFile, members: dict[str, tarfile.TarInfo], name: str) -> IO[bytes]:
    member = members.get(posixpath.normpath(name))
    file = None if member is None else archive.extractfile(member)
    if file is None:
        raise FileNotFoundError(f"{name!r} is missing")
    return file


class _Manifests:
    """Reads Docker's manifest.json or an OCI index, through a function that opens the image's files."""

    def __init__(self, open_file: Callable[[str], IO[bytes]], size: int) -> None:
        self._open = open_file
        self._size = size

    def source(self, tag: str) -> Source:
        config_name, layers = self._docker(tag) if self._has("manifest.json") else self._oci(tag)
        text = self._read(config_name)
        image = msgspec.json.decode(text)
        if _platform(image) != PLATFORM:
            raise ImageError(f"it was built for {_platform(image)!r:.100}; build it with --platform {PLATFORM}")
        digests = image["rootfs"]["diff_ids"] or []
        if len(digests) != len(layers):
            raise ImageError(f"it has {len(layers)} layers, but its configuration lists {len(digests)}")
        config = msgspec.convert(image.get("config") or {}, Config)
        return Source(f"sha256:{hashlib.sha256(text).hexdigest()}", config, partial(self._unpack, layers, digests))

    def _unpack(self, layers: list[str], digests: list[str], root: Path) -> None:
        budget = Budget(self._size)
        for name, digest in zip(layers, digests, strict=True):
            with self._open(name) as layer:
                if apply_layer(layer, root, budget, algorithm_of(digest)) != digest:
                    raise ImageError(f"it is damaged: its layer {name!r} does not match the digest {digest!r}")

    def _docker(self, tag: str) -> tuple[str, list[str]]:
        """The file names of the image's configuration and of its layers, from Docker's manifest.json."""
        candidates = [_Candidate(entry.get("RepoTags") or [], entry) for entry in self._json("manifest.json")]
        chosen = _choose(candidates, tag)
        return chosen["Config"], chosen["Layers"] or []

    def _oci(self, tag: str) -> tuple[str, list[str]]:
        """The file names of the image's configuration and of its layers, from an OCI index."""
        if not self._has("index.json"):
            raise ImageError(
                "it has neither manifest.json nor index.json, so it is not an image; create one with `docker save`, "
                "or unpack the output of `docker export` into a directory and name that"
            )
        manifest = self._json("index.json")
        for _ in range(INDEX_DEPTH_MAX):  # an index may point to an index of platforms
            if "manifests" not in manifest:
                break
            chosen = _choose(_runnable(manifest["manifests"] or []), tag)
            manifest = self._json(_blob(chosen))
            tag = ""  # only the outermost index has tags
        return _blob(manifest["config"]), [_blob(layer) for layer in manifest["layers"] or []]

    def _has(self, name: str) -> bool:
        try:
            self._open(name).close()
        except FileNotFoundError:
            return False
        return True

    def _read(self, name: str) -> bytes:
        with self._open(name) as file:
            text = file.read(METADATA_BYTES_MAX + 1)
        if len(text) > METADATA_BYTES_MAX:
            raise ImageError(f"its file {name!r} is larger than the limit of {METADATA_BYTES_MAX >> 20} MB")
        verify(name, text)
        return text

    def _json(self, name: str) -> Any:
        return msgspec.json.decode(self._read(name))


def _blob(descriptor: dict[str, Any]) -> str:
    return blob_name(descriptor["digest"])


def _platform(described: dict[str, Any]) -> str:
    """The platform of a configuration or an index entry. What it leaves open counts as this machine's."""
    return f"{described.get('os') or 'linux'}/{described.get('architecture') or ARCHITECTURE}"


class _Candidate(NamedTuple):
    """One of the images in an archive."""

    names: list[str]
    entry: dict[str, Any]
    """Its entry in Docker's manifest.json or in an OCI index."""

    def has_tag(self, tag: str) -> bool:
        """``example.org/store:v1`` answers to that, to ``store:v1`` and to ``v1``."""
        return any(name == tag or name.endswith((f"/{tag}", f":{tag}")) for name in self.names)

    @property
    def identity(self) -> Any:
        """An OCI index lists the same image once for each of its tags."""
        return self.entry.get("digest", self.entry)


def _runnable(entries: list[dict[str, Any]]) -> list[_Candidate]:
    """The entries of an OCI index that run here.

    Of a tag's builds for this platform, only the first with the lowest variant is kept: it runs on the most processors,
    so a plan gets the same image on every machine.
    """
    candidates = []
    tags_with_build = set()
    for entry in sorted(entries, key=_variant):
        built_for = entry.get("platform") or {}
        tag = (entry.get("annotations") or {}).get(OCI_TAG, "")
        is_manifest = "mediaType" not in entry or entry["mediaType"] in MANIFEST_TYPES
        if is_manifest and _platform(built_for) == PLATFORM and tag not in tags_with_build:
            candidates.append(_Candidate([tag], entry))
            if built_for:
                tags_with_build.add(tag)
    return candidates


def _variant(entry: dict[str, Any]) -> Any:
    """The processor level that a build needs, such as the v3 of linux/amd64/v3."""
    built_for = entry.get("platform") or {}
    return built_for.get("variant") or "v1"


def _choose(candidates: list[_Candidate], tag: str) -> dict[str, Any]:
    """The entry of the only image with this tag, or without a tag, of the only image. Raises ImageError."""
    if not candidates:
        raise ImageError(f"it holds no image for {PLATFORM}")
    matching = [candidate for candidate in candidates if not tag or candidate.has_tag(tag)]
    if matching and all(candidate.identity == matching[0].identity for candidate in matching):
        return matching[0].entry
    tags = ", ".join(repr(name) for candidate in candidates for name in candidate.names if name) or "no tags"
    problem = "it has no single image with that tag" if tag else "choose one of its images with PATH:TAG"
    raise ImageError(f"{problem}; it has {tags}")


def walk(root: Path) -> Iterator[tuple[Path, os.stat_result]]:
    """The directories, files, links and FIFOs below ``root``, in a fixed order and within the size limit."""
    budget = Budget()
    waiting = [root]
    while waiting:
        for path in sorted(waiting.pop().iterdir()):
            status = path.lstat()
            if len(path.parts) > DEPTH_MAX:
                raise ImageError(f"it is nested more than {DEPTH_MAX} directories deep")
            if stat.S_IFMT(status.st_mode) in (stat.S_IFDIR, stat.S_IFREG, stat.S_IFLNK, stat.S_IFIFO):
                budget.charge(status.st_size)
                yield path, status
            if stat.S_ISDIR(status.st_mode) and not (path.parent == root and path.name in KERNEL_DIRECTORIES):
                waiting.append(path)


def _size(directory: Path) -> int:
    return sum(status.st_size for _, status in walk(directory))


def _directory(root: Path) -> Source:
    """Read an image from an unpacked root file system, or from a runtime bundle written by ``umoci unpack``."""
    config = Config()
    settings = resolve_in(root, "config.json")
    files = resolve_in(root, "rootfs")
    if settings.is_file() and files.is_dir():
        config = _bundle_config(msgspec.json.decode(settings.read_bytes()))
        root = files
    entries = list(walk(root))
    # Stored plans hold this digest, so its definition is fixed. It leaves out the stop signal and FIFOs.
    digest = hashlib.sha256(msgspec.json.encode(msgspec.structs.replace(config, stop_signal=msgspec.UNSET)))
    for path, status in entries:
        if not stat.S_ISFIFO(status.st_mode):
            kind = stat.S_IFMT(status.st_mode) | status.st_mode & stat.S_IXUSR  # the other bits depend on the umask
            digest.update(ascii((str(path.relative_to(root)), kind, _content(path, status))).encode())

    def copy(target: Path) -> None:
        for path, status in entries:
            _copy(path, status, target / path.relative_to(root))

    return Source(f"sha256:{digest.hexdigest()}", config, copy)


def _bundle_config(bundle: dict[str, Any]) -> Config:
    process = bundle["process"]
    fields = {
        "User": "{uid}:{gid}".format_map({"uid": 0, "gid": 0} | process.get("user", {})),
        "Env": process.get("env"),
        "Cmd": process.get("args"),
        "WorkingDir": process.get("cwd"),
        "StopSignal": (bundle.get("annotations") or {}).get("org.opencontainers.image.stopSignal"),
    }
    return msgspec.convert(fields, Config)


def _content(path: Path, status: os.stat_result) -> str:
    if stat.S_ISLNK(status.st_mode):
        return str(path.readlink())
    if stat.S_ISREG(status.st_mode):
        with path.open("rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest()
    return ""


def _copy(path: Path, status: os.stat_result, new: Path) -> None:
    if stat.S_ISDIR(status.st_mode):
        new.mkdir()
    elif stat.S_ISFIFO(status.st_mode):
        os.mkfifo(new)
    else:
        shutil.copyfile(path, new, follow_symlinks=False)
    if not stat.S_ISLNK(status.st_mode):
        owner_access = 0o700 if stat.S_ISDIR(status.st_mode) else 0o600
        new.chmod(status.st_mode & 0o1777 | owner_access)
        os.utime(new, ns=(status.st_mtime_ns, status.st_mtime_ns))
