"""Keeps commands that only read a run from executing code that came with it. See docs/reference/trust.md.

Every loader calls ``admit`` first. Usually that only notes the code, and a run then stores a hash of each note in the
user's cache. Within ``reading``, only code with such a hash is admitted: this user has already run it, in that place.
"""

import hashlib
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from pathlib import Path

from harness.errors import UserError
from harness.host.files import cache_directory


class UntrustedCode(UserError):
    """The run names code that this user has not run here."""

    def __init__(self, what: str) -> None:
        super().__init__(what)
        self.what = what

    def __str__(self) -> str:
        return (
            f"this needs {self.what}, which you have not run here, so it was not executed; if you trust it to run "
            "with your rights, add --trust (from Python: trust=True)"
        )


@dataclass
class _Reading:
    trust: bool
    refused: list[UntrustedCode] = field(default_factory=list)


_reading: ContextVar[_Reading | None] = ContextVar("reading", default=None)
_noted: set[tuple[str, ...]] = set()
_stored: dict[Path, set[tuple[str, ...]]] = {}
"""By the directory of the receipts."""
_RECEIPTS = "own-code"


@contextmanager
def reading(*, trust: bool = False) -> Iterator[None]:
    """Admit only the user's own code in the block, or with ``trust`` any code. Neither makes it the user's own."""
    token = _reading.set(_Reading(trust))
    try:
        yield
    finally:
        _reading.reset(token)


@contextmanager
def refusals() -> Iterator[list[UntrustedCode]]:
    """Collect what is refused in the block, even if its error is caught."""
    outer = _reading.get()
    inner = _Reading(trust=outer is not None and outer.trust)
    token = _reading.set(inner)
    try:
        yield inner.refused
    finally:
        _reading.reset(token)


def admit(what: str, *identity: str) -> None:
    """Call this before executing code. ``what`` names it in the message. Raises UntrustedCode."""
    state = _reading.get()
    if state is None:
        _noted.add(identity)
    elif not state.trust and not _is_own(identity):
        state.refused.append(UntrustedCode(what))
        raise state.refused[-1]


def admit_file(path: Path) -> None:
    """A file is known by its place, so that it may be edited after the run."""
    admit(f"the file {str(path)!r}", "file", str(path.resolve()))


def remember_admitted() -> None:
    """Store the notes for later commands. If that fails, those ask for ``--trust``."""
    with suppress(OSError):
        stored = _stored.setdefault(cache_directory(_RECEIPTS), set())
        for identity in _noted - stored:
            receipt = _receipt(identity)
            receipt.parent.mkdir(0o700, parents=True, exist_ok=True)
            receipt.touch()
            stored.add(identity)


def _is_own(identity: tuple[str, ...]) -> bool:
    with suppress(OSError):
        return identity in _noted or _receipt(identity).is_file()
    return False


def _receipt(identity: tuple[str, ...]) -> Path:
    return cache_directory(_RECEIPTS) / hashlib.sha256(ascii(identity).encode()).hexdigest()
