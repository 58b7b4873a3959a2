"""The format of a bundle, and how one is unpacked. ``harness/failures/bundles`` writes it.

A bundle is a ZIP file::

    README.md                 the description for a bug report
    bundle.json               the ``Manifest``
    plan.json  shrunk.json    the run's plan, and the shrunk one if there is one
    env.json  results.json    versions, and the verdict
    explanation.json          the evidence for the cause, without source lines, if the run has been explained
    files/                    the plan's code and the files that it refers to; paths in the plans are relative to it
    images/                   on request, an archive of each container image

Unpacking runs no code, and creates only regular files and directories, in a new directory of the user's cache.
"""

import hashlib
import os
import re
import shlex
import shutil
import stat
import sys
import tempfile
import zipfile
import zlib
from contextlib import suppress
from functools import cache
from pathlib import Path, PurePosixPath
from typing import Any

import msgspec

from harness.errors import UserError
from harness.host.files import cache_directory
from harness.record.redaction.masking import PLACEHOLDER, stand_in
from harness.systems.own_code.own_files import is_own_file
lazy from harness.programs.servers.containers.images.cache import obtain

SUFFIX = ".bundle.zip"
MANIFEST = "bundle.json"
FILES = "files"
PLANS = ("shrunk.json", "plan.json")
"""The preferred plan comes first."""
VERSION = 1
ENTRIES_MAX = 20_000
BYTES_MAX = 16 << 30
SMALL_BYTES = 256 << 20
RATIO_MAX = 200
"""Above ``SMALL_BYTES``, a bundle may unpack to at most this multiple of its size."""
_DAMAGE = (zipfile.BadZipFile, zlib.error, EOFError, RuntimeError, ValueError, msgspec.DecodeError)


class Manifest(msgspec.Struct, frozen=True):
    version: int
    variables: list[str] = []
    """The variables that the system used, and whose values are not in the files."""
    left_out: dict[str, str] = {}
    """A file that the system refers to -> why it is not included."""
    images: dict[str, str] = {}
    """The name of an image -> its archive in the bundle, as ``PATH`` or ``PATH:TAG``."""
    stand_ins: list[str] = []
    """Those of ``variables`` that get a made-up value if the shell lacks them."""
    templates: list[str] = []
    """The files that have placeholders for these."""
    settings: dict[str, str] = {}
    """The values of those ``variables`` that are not secrets."""
    changed: list[str] = []
    """The files that differ from those that the run opened."""
    mounts: list[str] = []
    """The absolute paths that the system mounts."""


def is_bundle(path: Path) -> bool:
    """The content decides, because browsers and bug trackers rename files."""
    if not path.is_file():
        return False
    with path.open("rb") as file:
        return file.read(4) == b"PK\x03\x04"


def has_manifest(path: Path) -> bool:
    """Whether the file is certainly a bundle, and not some other zip archive."""
    try:
        with zipfile.ZipFile(path) as archive:
            names = archive.namelist()
    except _DAMAGE:
        return False
    return MANIFEST in names and any(plan in names for plan in PLANS)


def unpack_bundle(path: Path) -> Path:
    """Unpack the bundle unless the cache has it, and return its preferred plan. Raises UserError."""
    with path.open("rb") as file:
        digest = hashlib.file_digest(file, "sha256")
    for value in _values_in_templates(path):  # other values need another copy
        digest.update(os.fsencode(value) + b"\0")
    return unpack_into(path, cache_directory("bundles").absolute() / digest.hexdigest()[:32])


def _values_in_templates(path: Path) -> list[str]:
    with suppress(*_DAMAGE, KeyError, OSError), zipfile.ZipFile(path) as archive:  # unpacking reports these
        _check_contents(archive, path.stat().st_size)
        manifest = msgspec.json.decode(archive.read(MANIFEST), type=Manifest)
        return list(map(_secret, manifest.stand_ins)) if manifest.templates else []
    return []


def _secret(name: str) -> str:
    return os.environ.get(name) or stand_in(name)


def unpack_into(path: Path, home: Path) -> Path:
    """Like ``unpack_bundle``, but into this directory."""
    try:
        if not home.is_dir():
            _install(path, home)
        _load_images(home)  # the image cache may have evicted them
    except _DAMAGE as error:
        raise UserError(f"{path} is not a usable bundle: {error}; ask for a new one from `torture bundle`") from None
    except OSError as error:
        raise UserError(f"{path} cannot be unpacked into {home}: {error}; XDG_CACHE_HOME moves it") from None
    _note_missing(home)
    return _plans(home)[0]


def _install(path: Path, home: Path) -> None:
    home.parent.mkdir(0o700, parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=home.parent) as scratch, zipfile.ZipFile(path) as archive:
        incoming = Path(scratch, "bundle")
        _check_contents(archive, path.stat().st_size)
        for entry in archive.infolist():
            _extract(archive, entry, incoming)
        _fill_templates(incoming)
        digests = _load_images(incoming)
        for plan in _plans(incoming):
            _relocate(plan, home / FILES, digests)
        try:
            incoming.rename(home)
        except OSError:
            if not home.is_dir():  # otherwise another process was faster
                raise


def _check_contents(archive: zipfile.ZipFile, packed_bytes: int) -> None:
    entries = archive.infolist()
    if not {MANIFEST, "plan.json"} <= set(archive.namelist()):
        raise ValueError(f"it lacks {MANIFEST} or plan.json")
    if len(entries) > ENTRIES_MAX:
        raise ValueError(f"it has more than the limit of {ENTRIES_MAX:,} files")
    limit = min(BYTES_MAX, max(SMALL_BYTES, RATIO_MAX * packed_bytes))
    if sum(entry.file_size for entry in entries) > limit:
        raise ValueError(f"it unpacks to more than the limit of {limit >> 20} MB")


def _extract(archive: zipfile.ZipFile, entry: zipfile.ZipInfo, root: Path) -> None:
    target = _inside(root, entry.filename)
    mode = entry.external_attr >> 16
    if stat.S_IFMT(mode) not in (0, stat.S_IFREG, stat.S_IFDIR):
        raise ValueError(f"{entry.filename!r} is a link or a special file")
    if entry.is_dir():
        target.mkdir(parents=True, exist_ok=True)
        return
    target.parent.mkdir(parents=True, exist_ok=True)
    with archive.open(entry) as source, target.open("xb") as copy:
        shutil.copyfileobj(source, copy)
    target.chmod(0o755 if mode & stat.S_IXUSR else 0o644)


def _fill_templates(root: Path) -> None:
    manifest = _manifest(root)

    def value_of(placeholder: re.Match[str]) -> str:
        return _secret(placeholder[1]) if placeholder[1] in manifest.stand_ins else placeholder[0]

    for name in manifest.templates:
        file = _inside(root / FILES, name)
        file.write_bytes(os.fsencode(PLACEHOLDER.sub(value_of, os.fsdecode(file.read_bytes()))))


def _inside(root: Path, name: object) -> Path:
    relative = PurePosixPath(str(name))
    if relative.is_absolute() or ".." in relative.parts:
        raise ValueError(f"the path {name!r} leads out of the bundle")
    return root / relative


def _plans(root: Path) -> list[Path]:
    return [root / name for name in PLANS if (root / name).is_file()]


def _manifest(root: Path) -> Manifest:
    manifest = msgspec.json.decode((root / MANIFEST).read_bytes(), type=Manifest)
    if manifest.version != VERSION:
        raise ValueError(f"it has version {manifest.version}, but this harness reads version {VERSION}")
    return manifest


def _load_images(root: Path) -> dict[str, str]:
    """Load the bundle's images into the image cache, and return their digests by name."""
    archives = _manifest(root).images
    return {name: obtain(str(_inside(root, archive)), root).digest for name, archive in archives.items()}


def _relocate(plan: Path, files: Path, digests: dict[str, str]) -> None:
    """Make the plan's paths absolute, so that a file of the same name in the working directory is never used."""
    written = msgspec.json.decode(plan.read_bytes(), type=dict[str, Any])
    faults = msgspec.convert(written.get("faults", []), list[dict[str, Any]])
    checkers = msgspec.convert(written.get("checkers", []), list[Any])
    for code in (*checkers, *(fault.get("code") for fault in faults)):
        if not isinstance(code, dict) or not code.get("file"):
            continue
        if not str(code["file"]).startswith("/"):  # an older bundle has the sender's path
            code["file"] = str(_inside(files, code["file"]))
    if written.get("system"):
        written["system"] = _relocated_system(written["system"], files, digests)
    plan.write_bytes(msgspec.json.format(msgspec.json.encode(written)))


def _relocated_system(written: object, files: Path, digests: dict[str, str]) -> dict[str, Any]:
    system = msgspec.convert(written, dict[str, Any])
    for key in ("name", "workload"):
        if is_own_file(str(system.get(key)).partition("@")[0]):
            system[key] = str(_inside(files, system[key]))
    if digests:
        system["images"] = digests
    system["directory"] = str(_inside(files, system.get("directory", "")))
    return system


@cache
def _note_missing(home: Path) -> None:
    manifest = _manifest(home)
    unset = [name for name in manifest.variables if name not in os.environ]
    if made_up := [name for name in unset if name in manifest.stand_ins]:
        _note(f"stand-ins replace the secrets {', '.join(made_up)}; if the run differs, set them in your shell")
    if lacking := [name for name in unset if name not in made_up and name not in manifest.settings]:
        _note(f"the bundle's run used variables that your shell lacks: {', '.join(lacking)}")
    for name, value in manifest.settings.items():
        if os.environ.get(name) != value:
            _note(f"the bundle's run had {name}={shlex.quote(value)}; export that to repeat it")
    for name, reason in manifest.left_out.items():
        file = home / FILES / name
        if not file.exists():
            _note(f"the bundle lacks {file}, because {reason}; put your own there")


def _note(text: str) -> None:
    """The text comes from the bundle, so it must not control the terminal."""
    print("note:", "".join(letter if letter.isprintable() else "?" for letter in text), file=sys.stderr)
