"""Decides which files are secret, and which values in a file are secrets. See docs/reference/trust.md.

Bundles leave these files out, and every mask hides these values.
"""

import base64
import os
import re
import time
from collections.abc import Iterable, Iterator, Mapping
from contextvars import ContextVar
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

from harness.record.redaction.credentials import (
    can_be_secret,
    credentials_in,
    is_plain_word,
    names_setting,
    private_keys_in,
)

SECRET_FILE_NAME = re.compile(
    r"\.env(\..*|rc)?|\.(netrc|pgpass|htpasswd|erlang\.cookie)|.*\.(env|key|p12|pfx|jks|keystore|keytab|pk8|ppk)"
    r"|.*(password|secret|credential|token|keyfile)s?(\.(txt|json|ya?ml|toml))?",
    re.IGNORECASE,
)
CONFIGURATION_SUFFIXES = (".conf", ".config", ".cfg", ".cnf", ".ini", ".properties", ".json", ".toml", ".yaml", ".yml")
READ_BYTES = 1 << 20
"""How much of a file is searched."""
SECRET_BYTES_MAX = 64 << 10
"""How much of a file with a secret name counts as its values."""
SEARCHED_ENTRIES_MAX = 2000
SEARCHED_DEPTH = 3
SEARCHED_BYTES_MAX = 32 << 10
"""The size of the largest file that a search of a directory reads."""
IS_SEARCHING: ContextVar[bool] = ContextVar("is_searching", default=False)
"""True while a file is opened only to look for secrets. That does not make it a part of the tested build."""
_TIMESTAMP_STEP_NS = 50_000_000
_KEY_SUFFIXES = ("", ".pem", ".crt", ".asc", ".priv")
_FOREIGN_DIRECTORIES = ("node_modules", "site-packages", "__pycache__", ".git")
_MARKS_OF_GENERATED_DIRECTORIES = {"pyvenv.cfg", "CACHEDIR.TAG", "env.json", "campaign.sqlite", "latest"}
_PRIVATE_KEY = re.compile(rb"PRIVATE KEY( BLOCK)?-----\r?\n[A-Za-z0-9]")
_SETTING = re.compile(
    r"""(?:export\s+|-\s+)? ["']?(?P<name>[\w.-]+)["']? (?:\s*=(?!=|$)|:\s) \s* (?P<value>.*?) ,?""", re.VERBOSE
)
_JSON_SETTING = re.compile(r'"(?P<name>[^"\n]+)"\s*:\s*"(?P<value>(?:[^"\\\n]|\\.)*+)"')
_STRUCTURE = re.compile(r"[#;].*|//.*|\[.*\]|-----.*|[\w.-]+[:=]|\W*")
"""A line without a value: a comment, a heading, or the armour of a key."""
_WORKLOAD_VALUE = re.compile(r"[a-z]\d+")


def has_secret_name(name: str) -> bool:
    return bool(SECRET_FILE_NAME.fullmatch(name.rpartition("/")[2]))


def has_private_key(data: bytes) -> bool:
    return bool(_PRIVATE_KEY.search(data) or private_keys_in(data))


def is_secret_file(name: str, data: bytes) -> bool:
    return has_secret_name(name) or has_private_key(data)


def certain_secrets_in(name: str, data: bytes) -> dict[str, str]:
    """The private keys in any file, the credentials in a configuration file, and the one value of a secret file.

    Returns value -> name. A binary value is in Base64.
    """
    label = label_of(name)
    secrets = dict.fromkeys(private_keys_in(data), label)
    text = _as_text(data)
    if has_secret_name(name):
        if text is None:
            secrets[base64.b64encode(data[:SECRET_BYTES_MAX]).decode()] = label
        elif _is_one_value(text.strip()):
            secrets[text.strip()] = label
    if text and (has_secret_name(name) or name.endswith(CONFIGURATION_SUFFIXES)):
        for start, end, setting in credentials_in(text):
            if not is_plain_word(text[start:end]) and "PRIVATE KEY" not in text[start:end]:
                secrets.setdefault(text[start:end], setting)
    return secrets


@lru_cache(maxsize=256)
def secrets_in(name: str, data: bytes) -> Mapping[str, str]:
    """The certain secrets, and all other values of a secret file except ordinary words, numbers, paths and settings."""
    secrets = certain_secrets_in(name, data)
    text = _as_text(data) if has_secret_name(name) else None
    keys = private_keys_in(data)
    for value in _values((text or "")[:SECRET_BYTES_MAX]):
        is_key = any(value in key for key in keys) or "PRIVATE KEY" in value
        if can_be_secret(value) and not is_plain_word(value) and not is_key and "${" not in value:
            secrets.setdefault(value, label_of(name))
    return secrets


def secrets_in_texts(files: Mapping[str, str]) -> dict[str, str]:
    """``files``: name -> text."""
    secrets: dict[str, str] = {}
    for name, text in files.items():
        secrets |= secrets_in(name, text[:READ_BYTES].encode(errors="replace"))
    return secrets


def secrets_in_files(files: Iterable[Path]) -> dict[str, str]:
    """Files that cannot be read have none."""
    secrets: dict[str, str] = {}
    for file in map(str, files):
        secrets |= _secrets_in_file(file, _version(file))
    return secrets


def likely_secret_files(folder: Path, depth: int = SEARCHED_DEPTH) -> Iterator[Path]:
    """The small files below ``folder`` whose names allow for a key or a password, nearest first."""
    entries_left = SEARCHED_ENTRIES_MAX
    waiting = [(str(folder), 0)]
    for directory, level in waiting:
        listing = _listing(directory, _version(directory))
        if level and listing.is_generated:
            continue
        yield from listing.likely_secret_files
        if level < depth:
            waiting += [(subdirectory, level + 1) for subdirectory in listing.subdirectories]
        entries_left -= listing.size
        if entries_left <= 0:
            return


def label_of(name: str) -> str:
    """The name of a file as its placeholder shows it. It needs no quoting."""
    return re.sub(r"[^\w.-]", "_", Path(name).name, flags=re.ASCII)


def start_of(file: Path) -> bytes:
    """The part of a regular file that is searched. Empty if it cannot be read."""
    token = IS_SEARCHING.set(True)
    try:
        if file.is_file():
            with file.open("rb") as stream:
                return stream.read(READ_BYTES)
    except OSError:
        pass
    finally:
        IS_SEARCHING.reset(token)
    return b""


def _version(path: str) -> tuple[int, ...]:
    """The key under which to cache what a file or directory holds. Every run searches its project."""
    try:
        status = os.stat(path)  # noqa: PTH116 (a Path is slower than the call)
    except OSError, ValueError:
        return ()
    now_ns = time.time_ns()
    if abs(now_ns - status.st_ctime_ns) < _TIMESTAMP_STEP_NS:  # it could change again under the same timestamp
        return (now_ns,)
    return status.st_ino, status.st_size, status.st_ctime_ns


@lru_cache(maxsize=4096)
def _secrets_in_file(path: str, version: tuple[int, ...]) -> Mapping[str, str]:
    file = Path(path)
    data = start_of(file)
    if b"\0" in data and not has_secret_name(file.name):  # a program
        return {}
    return secrets_in.__wrapped__(file.name, data)


class _Listing(NamedTuple):
    likely_secret_files: list[Path]
    subdirectories: list[str]
    size: int
    is_generated: bool


@lru_cache(maxsize=4096)
def _listing(directory: str, version: tuple[int, ...]) -> _Listing:
    try:
        with os.scandir(directory) as scan:
            entries = sorted(scan, key=lambda entry: entry.name)
    except OSError:
        entries = []
    files, subdirectories = [], []
    for entry in entries[:SEARCHED_ENTRIES_MAX]:
        if not entry.is_dir(follow_symlinks=False):
            if _is_likely_secret(entry):
                files.append(Path(entry.path))
        elif entry.name not in _FOREIGN_DIRECTORIES:
            subdirectories.append(entry.path)
    is_generated = any(entry.name in _MARKS_OF_GENERATED_DIRECTORIES for entry in entries)
    return _Listing(files, subdirectories, len(entries), is_generated)


def _is_likely_secret(entry: os.DirEntry[str]) -> bool:
    if not has_secret_name(entry.name) and Path(entry.name).suffix not in (*_KEY_SUFFIXES, *CONFIGURATION_SUFFIXES):
        return False
    try:
        return entry.stat().st_size <= SEARCHED_BYTES_MAX
    except OSError:
        return False


def _as_text(data: bytes) -> str | None:
    """None for binary data."""
    is_utf16 = data.startswith((b"\xff\xfe", b"\xfe\xff"))
    try:
        text = data.decode("utf-16" if is_utf16 else "utf-8-sig")
    except UnicodeDecodeError:
        text = data.decode(errors="replace")
        if text.count("\ufffd") * 10 > len(text):  # more than the accents of another encoding
            return None
    return None if "\0" in text else text


def _is_one_value(text: str) -> bool:
    if "\n" in text or "${" in text or _SETTING.fullmatch(text) or text.startswith(("{", "#")):
        return False
    return can_be_secret(text) and not _WORKLOAD_VALUE.fullmatch(text)


def _values(text: str) -> Iterator[str]:
    for line in map(str.strip, text.splitlines()):
        settings = list(_JSON_SETTING.finditer(line)) or list(filter(None, [_SETTING.fullmatch(line)]))
        if settings:
            yield from (one["value"].strip("\"'") for one in settings if not names_setting(one["name"]))
        elif not _STRUCTURE.fullmatch(line) and "${" not in line:
            yield line
            yield re.split(r"[\s:]", line)[-1]  # .netrc and .pgpass end their lines with the password
