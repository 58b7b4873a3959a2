"""What a worker on another machine needs: run directories as archives, and proof that it runs the same code."""

import functools
import hashlib
import io
import tarfile
import tempfile
from pathlib import Path

from harness.errors import WorkersUnusable


def archived(directory: Path) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz", compresslevel=1) as archive:
        for path in directory.iterdir():
            if path.name != "data":
                archive.add(path, path.name)
    return packed.getvalue()


def extracted(packed: bytes, scratch: Path) -> str:
    """Extract a result of ``archived`` into a new directory below ``scratch``, and return that."""
    directory = Path(tempfile.mkdtemp(prefix="run-", dir=scratch))
    with tarfile.open(fileobj=io.BytesIO(packed)) as archive:
        for member in archive:
            path = directory / member.name
            content = archive.extractfile(member) if member.isfile() else None
            if content is not None and path.resolve().is_relative_to(directory.resolve()):
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(content.read())
    return str(directory)


@functools.cache
def code_hash() -> str:
    """SHA-256 of the source that decides what a run does, independent of where it is installed."""
    root = Path(__file__).parents[2]
    files = [path for package in ("paxos_impl", "nemesis", "harness") for path in (root / package).rglob("*.py")]
    return hashlib.sha256(b"".join(sorted(hashlib.sha256(path.read_bytes()).digest() for path in files))).hexdigest()


def must_have_code(code: str) -> None:
    if code and code != code_hash():
        raise WorkersUnusable(
            f"a worker in {Path(__file__).parents[2]} runs other code than this machine (hash {code_hash()[:12]}, not "
            f"{code[:12]}); install the same version there"
        )
