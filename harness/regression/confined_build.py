"""Runs a build command so that it can change only its own tree and the caches of compilers and package managers.

The command sees the file system as a node does (``private_files.py``): what it writes to the home directory or to /tmp is
discarded, and the rest is read-only. This guards against `make install`, not against a hostile build.

As a program, it takes a scratch directory, the shell command and the directories that stay writable.
"""

import json
import os
import subprocess
import sys
import uuid
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, suppress
from hashlib import file_digest
from pathlib import Path

from harness.backends.isolation import namespaces, private_files
from harness.backends.isolation.namespaces import Mount, Space
from harness.backends.python_command import python
from harness.errors import UserError
from harness.regression import build_files

TRUST_VARIABLE = "TORTURE_TRUST_BUILD"
INSTALL_ADVICE = (
    "a build may not install anything outside the repository or into your active Python environment, so run the "
    'program from where it is built; for Python, set PYTHONPATH="$PWD/src" or the like, and pass `--build true`'
)
_CACHES = {
    "XDG_CACHE_HOME": (".cache", ("go-build", "ccache", "sccache", "pip", "uv", "bazel", "zig", "coursier", "yarn")),
    "GOPATH": ("go", ("pkg",)),
    "CARGO_HOME": (".cargo", ("registry", "git")),
    "GRADLE_USER_HOME": (".gradle", ("caches", "wrapper")),
    "HOME": ("", (".ccache", ".npm/_cacache")),
}
"""The variable that names a tool's directory -> its default in the home directory, and the caches in it."""
_CACHE_VARIABLES = ("GOCACHE", "GOMODCACHE", "CCACHE_DIR", "SCCACHE_DIR", "PIP_CACHE_DIR", "UV_CACHE_DIR")
_DOCKER_SOCKET = "/run/docker.sock"
_DISCARDED = "discarded.json"
_OBSTACLE = "obstacle"


def is_build_trusted() -> bool:
    return os.environ.get(TRUST_VARIABLE) == "1"


def confined(command: str, writable: Sequence[Path], scratch: Path) -> list[str]:
    """The words that run a shell command. Afterwards, pass the same empty directory to ``discarded_code``."""
    if is_build_trusted():
        return ["/bin/sh", "-c", command]
    return [*python(__name__), str(scratch.resolve()), command, *(str(path.resolve()) for path in writable)]


def discarded_code(scratch: Path) -> dict[str, str]:
    """Path -> SHA-256 of the programs and scripts that the command wrote in vain. Raises UserError if it did not run."""
    if (scratch / _OBSTACLE).exists():
        raise UserError(
            f"the build cannot be kept from changing your files: {(scratch / _OBSTACLE).read_text()}; "
            f"see `torture doctor`, or set {TRUST_VARIABLE}=1 if it installs nothing"
        )
    listing = scratch / _DISCARDED
    return json.loads(listing.read_text()) if listing.exists() else {}


def _main(scratch: Path, command: str, writable: Sequence[Path]) -> int:
    memory = scratch / "memory"
    temporary = scratch / "tmp"  # on disk, because a compiler's temporary files can be large
    memory.mkdir()
    temporary.mkdir()
    with ExitStack() as stack:
        results = stack.enter_context(private_files.pinned(scratch))  # stays writable, being of the outer namespace
        try:
            changes = _confine(memory, [*writable, temporary], stack)
        except OSError as error:
            (results / _OBSTACLE).write_text(str(error))
            return 1
        copied = set(_code_in(changes))
        code = subprocess.call(["/bin/sh", "-c", command], env=os.environ | {"TMPDIR": str(temporary)})
        discarded = dict(set(_code_in(changes)) - copied)
        (results / _DISCARDED).write_text(json.dumps(discarded))
    return code if code >= 0 else 128 - code


def _confine(memory: Path, writable: Sequence[Path], stack: ExitStack) -> Path:
    """Returns the directory that receives the discarded writes, until ``stack`` closes. Raises OSError."""
    user = os.getuid()
    group = os.getgid()
    directory = Path.cwd()
    _enter_mount_namespace()
    private_files.mount_scratch(memory)
    (memory / "build").mkdir()
    changes = stack.enter_context(private_files.pinned(memory / "build"))

    def pin(paths: Iterable[Path]) -> dict[Path, Path]:
        return {path: stack.enter_context(private_files.pinned(path)) for path in paths}

    caches = pin(_caches())
    sockets = pin(_existing([os.environ.get("SSH_AUTH_SOCK"), _DOCKER_SOCKET]))
    private_files.make_private(memory / "build", writable, str(uuid.uuid4()), isolated=True)
    for number, path in enumerate(_tool_directories(writable)):
        _discard_writes(path, changes / f"tool-{number}")
    for path, source in (caches | sockets).items():
        with suppress(OSError):  # the build may not need it, and otherwise says what it lacks
            if not path.exists():
                path.touch()
            private_files.bind(source, path)
            namespaces.set_read_only(path, False)
    os.chdir(directory)
    if user:
        namespaces.become_user(user, group)
    return changes


def _enter_mount_namespace() -> None:
    try:
        namespaces.enter_user_namespace()
    except OSError:
        if os.getuid():
            raise
    namespaces.unshare(Space.MOUNTS)
    namespaces.mount("none", Path("/"), flags=Mount.RECURSIVE | Mount.PRIVATE)


def _caches() -> list[Path]:
    names = [os.environ.get(variable) for variable in _CACHE_VARIABLES]
    for variable, (default, folders) in _CACHES.items():
        parent = os.environ.get(variable) or f"{os.environ.get('HOME', '')}/{default}"
        names += [f"{parent}/{folder}" for folder in folders]
    return _existing(names)


def _tool_directories(writable: Sequence[Path]) -> Iterator[Path]:
    """Active Python environments that would stay writable, and directories of tools that would be read-only."""
    above_commands = [f"{entry}/.." for entry in os.get_exec_path()]
    environments = _existing([sys.prefix, os.environ.get("VIRTUAL_ENV"), *above_commands])
    for path in filter(build_files.is_environment, environments):
        if any(tree in path.parents for tree in writable):
            yield path
    for path in _existing(os.environ.get(variable) for variable in (*_CACHES, "RUSTUP_HOME")):
        if not os.access(path, os.W_OK) and not any(tree.is_relative_to(path) for tree in writable):
            yield path


def _discard_writes(path: Path, changes: Path) -> None:
    changes.mkdir()
    (changes / private_files.MOUNT_POINT).write_bytes(bytes(path))
    with private_files.pinned(path) as source:
        try:
            private_files.overlay(path, source, changes)
        except OSError:
            private_files.bind_read_only(source, path)


def _existing(names: Iterable[str | None]) -> list[Path]:
    return sorted({Path(name).resolve() for name in names if name and os.access(name, os.F_OK)})


def _code_in(changes: Path) -> Iterator[tuple[str, str]]:
    """The path, as the command sees it, and the hash of each program or script in the private directories."""
    for label in changes.glob(f"*/{private_files.MOUNT_POINT}"):
        mount_point = Path(os.fsdecode(label.read_bytes()))
        for layer in (label.with_name("written"), label.with_name("rebuilt")):
            for file in layer.rglob("*"):
                with suppress(OSError):
                    if file.is_file() and build_files.is_code(file):
                        with file.open("rb") as stream:
                            digest = file_digest(stream, "sha256").hexdigest()
                        yield str(mount_point / file.relative_to(layer)), digest


if __name__ == "__main__":
    sys.exit(_main(Path(sys.argv[1]), sys.argv[2], [Path(word) for word in sys.argv[3:]]))
