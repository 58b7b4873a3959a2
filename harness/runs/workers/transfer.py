"""What a worker on another machine needs: proof that it runs the same code."""

import functools
import hashlib
from pathlib import Path

from harness.errors import WorkersUnusable


@functools.cache
def code_hash() -> str:
    """SHA-256 of the source that decides what a run does, independent of where it is installed."""
    root = Path(__file__).parents[3]
    files = [path for package in ("paxos_impl", "nemesis", "harness") for path in (root / package).rglob("*.py")]
    return hashlib.sha256(b"".join(sorted(hashlib.sha256(path.read_bytes()).digest() for path in files))).hexdigest()


def must_have_code(code: str) -> None:
    if code and code != code_hash():
        raise WorkersUnusable(
            f"a worker in {Path(__file__).parents[3]} runs other code than this machine (hash {code_hash()[:12]}, not "
            f"{code[:12]}); install the same version there"
        )
