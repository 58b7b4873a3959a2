"""Chooses the user's files for a bundle, and takes the secrets out of them."""

import os
import re
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from harness.errors import UserError
from harness.failures.bundles.references import absolute
from harness.record.redaction.credentials import credentials_in, is_plain_word, unused_name
from harness.record.redaction.masking import PLACEHOLDER, Mask, stand_in
from harness.record.redaction.secret_files import (
    CONFIGURATION_SUFFIXES,
    READ_BYTES,
    certain_secrets_in,
    has_private_key,
    has_secret_name,
    is_secret_file,
    start_of,
)
from harness.runs.bundle_file import ENTRIES_MAX
from harness.systems.variables.variables import Usage

FILE_BYTES_MAX = 256 << 20
SKIPPED_DIRECTORIES = (".git", "__pycache__")
MAY_HOLD_SECRETS = "it may hold secrets"
HAS_SECRET = "it contains a secret"
NAMED_AFTER_SECRET = "its name contains a secret"


class Contents:
    """All paths are absolute. ``secrets``: value -> name."""

    def __init__(self, paths: Iterable[Path], usage: Usage, secrets: Mapping[str, str]) -> None:
        self.secrets = dict(secrets)
        """Those that were given, and the credentials in the configuration files."""
        self.copied: set[Path] = set()
        """Files and directories that go into the bundle as they are."""
        self.texts: dict[Path, str] = {}
        """Files that go into the bundle with this text."""
        self.templates: set[Path] = set()
        """Those of ``texts`` that have placeholders for secrets."""
        self.left_out: dict[Path, str] = {}
        """File -> the reason."""
        self.stand_ins: set[str] = set()
        """The secrets that get a made-up value, unless the recipient sets them."""
        self.secrets_left_out: dict[str, str] = {}
        """The keys and passwords in the files that are left out. No other file may carry them into the bundle."""
        self._secret_files = set(map(absolute, usage.secret_files))
        replaced = set(map(absolute, [*usage.env_files, *usage.compose_files]))
        found = [(path, top) for top in paths for path in _walk(top) if path not in replaced]
        for path, _ in found:
            self._learn_credentials(path)
        for path, _ in found:
            self._learn_secret_file(path)
        self._exact_mask = Mask(self.secrets, reversible=True)
        # A program's code contains many words by chance.
        unusual = {value: name for value, name in self.secrets.items() if not is_plain_word(value)}
        self._encoded_mask = Mask(unusual | self.secrets_left_out)
        for path, top in found:
            self._add(path, top)
        self._add_env_files(usage)

    def paths(self) -> list[Path]:
        return [*self.copied, *self.texts, *self.left_out]

    def _learn_credentials(self, path: Path) -> None:
        if path.suffix not in CONFIGURATION_SUFFIXES or not path.is_file() or not os.access(path, os.R_OK):
            return
        text = path.read_text(errors="replace") if path.stat().st_size <= READ_BYTES else ""
        for start, end, name in credentials_in(text):
            if not is_plain_word(text[start:end]):
                self.secrets.setdefault(text[start:end], unused_name(name, self.secrets.values()))

    def _learn_secret_file(self, path: Path) -> None:
        data = start_of(path)
        if is_secret_file(path.name, data):
            for value, name in certain_secrets_in(path.name, data).items():
                if value not in self.secrets and not is_plain_word(value):
                    self.secrets_left_out[value] = name

    def _add(self, path: Path, top: Path) -> None:
        if len(self.copied) > ENTRIES_MAX // 2:
            raise UserError(f"{top} brings the bundle over its limit of {ENTRIES_MAX // 2:,} files; put it in an image")
        reason = _why_unusable(path, top)
        if reason:
            self.left_out[path] = reason
        elif any(self._encoded_mask.file_name(name) != name for name in path.relative_to(top.parent).parts):
            self.left_out[path] = NAMED_AFTER_SECRET
        elif path.is_dir():
            self.copied.add(path)
        else:
            self._add_file(path, is_secret=bool(self._secret_files & {path, top} or has_secret_name(path.name)))

    def _add_file(self, path: Path, is_secret: bool) -> None:
        data = path.read_bytes()
        masked = data if b"\0" in data else self._exact_mask.data(data)
        text = masked.decode(errors="surrogateescape")
        if is_secret and not PLACEHOLDER.fullmatch(text.strip()):
            self.left_out[path] = MAY_HOLD_SECRETS
        elif has_private_key(data) or self._encoded_mask.whole_secrets(masked) != masked:
            self.left_out[path] = HAS_SECRET
        elif masked == data:
            self.copied.add(path)
        else:
            self.texts[path] = text
            self.templates.add(path)
            self.stand_ins.update(PLACEHOLDER.findall(text))

    def _add_env_files(self, usage: Usage) -> None:
        """They keep only the variables that the system uses."""
        used = {name for name, _ in usage.values}
        for file, values in usage.env_files.items():
            line = self._raw_line if file in usage.raw_files else self._line
            if values or file.exists():
                self.texts[absolute(file)] = "".join(line(name, values[name]) for name in values if name in used)

    def _line(self, name: str, value: str) -> str:
        pieces = PLACEHOLDER.split(self._exact_mask.text(value))
        if self._encoded_mask.whole_secrets(os.fsencode("".join(pieces[::2]))) != os.fsencode("".join(pieces[::2])):
            return f"{name}\n"
        self.stand_ins.update(pieces[1::2])
        pieces[::2] = [re.sub(r'["\\$]', r"\\\g<0>", piece) for piece in pieces[::2]]
        pieces[1::2] = map(_from_shell_or_made_up, pieces[1::2])
        return f'{name}="{"".join(pieces)}"\n'

    def _raw_line(self, name: str, value: str) -> str:
        """A bare name takes its value from the shell."""
        has_secret = self._exact_mask.text(value) != value or self._encoded_mask.text(value) != value
        return f"{name}\n" if has_secret else f"{name}={value}\n"


def _from_shell_or_made_up(name: str) -> str:
    return f"${{{name}:-{stand_in(name)}}}" if name.isidentifier() and name.isascii() else stand_in(name)


def _why_unusable(path: Path, top: Path) -> str:
    if not path.resolve().is_relative_to(top.resolve()):
        return "it is a link that leads out of its directory"
    if path.is_dir():
        return "it is a link to a directory" if path.is_symlink() and path != top else ""
    if not path.is_file() or not os.access(path, os.R_OK):
        return "it is not a readable file"
    if path.stat().st_size > FILE_BYTES_MAX:
        return f"it is larger than {FILE_BYTES_MAX >> 20} MB"
    return ""


def _walk(top: Path) -> Iterator[Path]:
    yield top
    for parent, directories, files in os.walk(top):
        directories[:] = [name for name in directories if name not in SKIPPED_DIRECTORIES]
        yield from (Path(parent, name) for name in (*directories, *files))
