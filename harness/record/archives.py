"""Packs a run directory, without the nodes' disks, to hand it to another process or machine."""

import io
import tarfile
import tempfile
from pathlib import Path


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
