"""A backup's file: a line that names the format, the SHA-256 of the rest, and the contents in MessagePack."""

import hashlib
import os
import tempfile
from pathlib import Path

import msgspec

from paxos_impl.errors import SetupError
from paxos_impl.library.admin.contents import Contents
from paxos_impl.library.identity import sync_directory

_KIND = b"paxos_impl backup "
_FIRST_LINE = _KIND + b"1\n"
_DIGEST_BYTES = 32


def write_backup(path: Path, contents: Contents) -> None:
    """Write a temporary file, read it back, and give it its name. Raises SetupError."""
    body = msgspec.msgpack.encode(contents)
    try:
        path = Path(os.path.realpath(path))  # a link is the user's, and stays
        _refuse_other_file(path)
        fd, name = tempfile.mkstemp(prefix=f".{path.name}.", dir=path.parent)
        temporary = Path(name)
        try:
            with os.fdopen(fd, "wb") as file:
                file.write(_FIRST_LINE + hashlib.sha256(body).digest())
                file.write(body)
                file.flush()
                os.fsync(fd)
            read_backup(temporary)
            temporary.replace(path)
        finally:
            temporary.unlink(missing_ok=True)
        sync_directory(path.parent)
    except OSError as error:
        raise SetupError(f"cannot write the backup {path}: {error.strerror or error}") from error


def _refuse_other_file(path: Path) -> None:
    if not path.exists():
        return
    if path.is_file():
        with path.open("rb") as file:
            if file.read(len(_KIND)) in (b"", _KIND):
                return
    raise SetupError(f"{path} exists, and is not a backup; name another file")


def read_backup(path: Path) -> tuple[Contents, str]:
    """Returns the contents and their digest. Raises SetupError."""
    try:
        with path.open("rb") as file:
            first_line = file.read(len(_FIRST_LINE))
            if not first_line.startswith(_KIND):
                raise SetupError(f"{path} is not a backup; make one with `python -m paxos_impl backup`")
            digest = file.read(_DIGEST_BYTES)
            body = file.read()
    except OSError as error:
        raise SetupError(f"cannot read the backup {path}: {error.strerror or error}") from error
    if first_line != _FIRST_LINE:
        raise SetupError(f"{path} has an unknown format; restore it with the release that made it")
    if hashlib.sha256(body).digest() != digest:
        raise SetupError(f"the backup {path} is damaged or incomplete; use another copy")
    try:
        return msgspec.msgpack.decode(body, type=Contents), digest.hex()
    except msgspec.DecodeError as error:
        raise SetupError(f"the backup {path} cannot be decoded: {error}") from error
