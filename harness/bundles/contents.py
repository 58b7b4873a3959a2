"""Chooses the user's files for a bundle, and leaves out those with secrets."""

import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from harness.bundles.references import absolute
from harness.compose.variables import Usage
from harness.errors import UserError
from harness.masking import Mask
from harness.runs.bundle_file import ENTRIES_MAX

FILE_BYTES_MAX = 256 << 20
SECRET_FILE_NAME = re.compile(
    r"\.env(\..*|rc)?|\.(netrc|pgpass)|.*\.(env|key|p12|pfx|jks)"
    r"|.*(password|secret|credential|token|keyfile)s?(\.(txt|json|ya?ml|toml))?",
    re.IGNORECASE,
)
PRIVATE_KEY = re.compile(rb"PRIVATE KEY-----\r?\n[A-Za-z0-9]")
SKIPPED_DIRECTORIES = (".git", "__pycache__")


class Contents:
    """All paths are absolute."""

    def __init__(self, paths: Iterable[Path], usage: Usage, mask: Mask) -> None:
        self._mask = mask
        self._secret_files = set(map(absolute, usage.secret_files))
        self.copied: set[Path] = set()
        """Files and directories that go into the bundle as they are."""
        self.texts = {absolute(file): _names_only(names) for file, names in usage.env_files.items()}
        """Files that go into the bundle with this text."""
        self.left_out: dict[Path, str] = {}
        """File -> the reason."""
        for top in paths:
            for path in _walk(top):
                self._add(path, top)

    def paths(self) -> list[Path]:
        return [*self.copied, *self.texts, *self.left_out]

    def _add(self, path: Path, top: Path) -> None:
        if path in self.texts:
            return
        if len(self.copied) > ENTRIES_MAX // 2:
            raise UserError(f"{top} brings the bundle over its limit of {ENTRIES_MAX // 2:,} files; put it in an image")
        reason = self._why_left_out(path, top)
        if reason:
            self.left_out[path] = reason
        else:
            self.copied.add(path)

    def _why_left_out(self, path: Path, top: Path) -> str:
        if not path.resolve().is_relative_to(top.resolve()):
            return "it is a link that leads out of its directory"
        if path.is_dir():
            return "it is a link to a directory" if path.is_symlink() and path != top else ""
        if not path.is_file() or not os.access(path, os.R_OK):
            return "it is not a readable file"
        if path.stat().st_size > FILE_BYTES_MAX:
            return f"it is larger than {FILE_BYTES_MAX >> 20} MB"
        if self._secret_files & {path, top} or SECRET_FILE_NAME.fullmatch(path.name):
            return "it may hold secrets"
        data = path.read_bytes()
        if PRIVATE_KEY.search(data) or self._mask.data(data) != data:
            return "it contains a secret"
        return ""


def _names_only(names: list[str]) -> str:
    """In an environment file, a bare name takes its value from the shell."""
    return "".join(f"{name}\n" for name in names)


def _walk(top: Path) -> Iterator[Path]:
    yield top
    for parent, directories, files in os.walk(top):
        directories[:] = [name for name in directories if name not in SKIPPED_DIRECTORIES]
        yield from (Path(parent, name) for name in (*directories, *files))
