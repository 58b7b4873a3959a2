"""A picture holds a digest of what it was drawn from, so that it is drawn again only after that has changed."""

import hashlib
import io
from collections.abc import Iterable
from contextlib import suppress
from functools import cache
from pathlib import Path

import msgspec
from PIL.PngImagePlugin import putchunk

from harness.record.explanation import read_explanation
from reports.model import RunModel

_RECORD = ("plan.json", "env.json", "history/*", "faults/*", "decided/*", "trace/*", "logs/*")
_PACKAGES = ("harness", "nemesis", "paxos_impl", "reports")
_LAST_CHUNK = b"\0\0\0\0IEND\xaeB`\x82"


class Stamp:
    """The digest of a run's record, its results, its explanation and the code that draws them."""

    def __init__(self, model: RunModel) -> None:
        directory = model.directory
        # Checking a run again, or moving it, changes these two fields. No picture shows them.
        results = model.results and msgspec.structs.replace(model.results, files={}, reproduce="")
        record = _digest_of_files(directory, _RECORD)
        self._common = msgspec.json.encode([_digest_of_code(), record, model.name, results], order="deterministic")
        self._explanation = msgspec.json.encode(read_explanation(directory))

    def is_on(self, path: Path) -> bool:
        try:
            return path.read_bytes().endswith(self._ending(path.name))
        except OSError:
            return False

    def added_to(self, png: bytes, name: str) -> bytes:
        return png.removesuffix(_LAST_CHUNK) + self._ending(name)

    def _ending(self, name: str) -> bytes:
        sources = self._common + self._explanation if name == "spacetime.png" else self._common
        chunk = io.BytesIO()
        putchunk(chunk, b"tEXt", b"Drawn from\0" + hashlib.sha256(sources).hexdigest().encode())
        return chunk.getvalue() + _LAST_CHUNK


@cache
def _digest_of_code() -> str:
    return _digest_of_files(Path(__file__).parents[2], (f"{package}/**/*.py" for package in _PACKAGES))


def _digest_of_files(directory: Path, patterns: Iterable[str]) -> str:
    """A file that cannot be read counts as missing, as it does for the pictures."""
    digest = hashlib.sha256()
    for path in sorted(path for pattern in patterns for path in directory.glob(pattern) if path.is_file()):
        with suppress(OSError), path.open("rb") as file:
            digest.update(bytes(path.relative_to(directory)) + hashlib.file_digest(file, "sha256").digest())
    return digest.hexdigest()
