"""Sites: the moments inside a program at which a fault can be injected. Each is written as the event of a trigger::

    file:rename snapshots/*.tmp       a file operation below the node's folder has completed
    log:starting snapshot up to *     the node has printed a line that contains this text
    line:txn.go:55                    a thread is about to execute this source line
    function:wal.Repair               a thread has entered this function

``*`` stands for any text. The search learns file and log sites by masking the numbers and ids in what it observes,
so one site covers all occurrences of the same step.
"""

import re
from collections.abc import Iterable
from functools import lru_cache
from typing import NamedTuple, Protocol, runtime_checkable

from nemesis.disk_risks import RISKS
from nemesis.suggest import did_you_mean

FILE = "file:"
LOG = "log:"
LINE = "line:"
FUNCTION = "function:"

CODE = (LINE, FUNCTION)
PREFIXES = (FILE, LOG, *CODE)
OPERATIONS = ("create", "write", "sync", "truncate", "rename", "remove", *RISKS)
RENAMED_TO = " -> "
SIGHTINGS_MAX = 2000
"""Limit on distinct (node, site) pairs between two calls of ``sites_seen``, in case masking fails."""
SIGHTINGS_PER_MESSAGE = 280
"""This many sightings always fit into one message between the sandbox's processes, even with the longest sites."""
LONGEST_TEMPLATE = 100
SITE_BYTES_MAX = 200
SCANNED_CHARACTERS = 1000
"""Only this much of a log line is used to learn its template."""

_MESSAGE = re.compile(
    r'"(?:msg|message|@message)": ?"(?P<json>(?:[^"\\]|\\.)+)"'
    r'|\b(?:msg|message)="(?P<logfmt>(?:[^"\\]|\\.)+)"'
)
_THREE_LETTERS = re.compile(r"[^\W\d]{3}")
_WORD = re.compile(r"[^\W_]+")
_UNPRINTABLE = re.compile(r"\x1b\[[\d;]*m|[\x00-\x1f\x7f-\x9f\ufffd]")
_WILDCARDS = re.compile(r"\*(?:[\W_]*\*)+")
_DIGITS_TO_ZERO = str.maketrans("123456789", "000000000")
"""Masking hides all digits anyway, and most lines then find their template in the cache."""
_RANDOM_NAME = re.compile(r"(?<=tmp)[^/.]{6,}")


class Sighting(NamedTuple):
    node: int
    site: str
    times: int


@runtime_checkable
class SiteHost(Protocol):
    def sites_seen(self) -> list[Sighting]:
        """Return the sites that the nodes have reached since the previous call. The first call starts counting."""


def site_problem(site: str) -> str:
    """Return an error message for an invalid site, or "". The site starts with one of ``PREFIXES``."""
    prefix, _, rest = site.partition(":")
    if not rest.strip("* "):
        return f"{prefix}: must be followed by what to wait for"
    operation = rest.partition(" ")[0]
    if site.startswith(FILE) and operation not in OPERATIONS:
        allowed = ", ".join(OPERATIONS)
        return f"unknown file operation {operation!r}{did_you_mean(operation, OPERATIONS)}; allowed: {allowed}"
    return ""


def _masked(text: str) -> str:
    """Replace each word that is not purely alphabetic with ``*``, and merge neighbouring wildcards."""
    printable = _UNPRINTABLE.sub("*", text)
    masked = _WORD.sub(lambda word: word[0] if word[0].isalpha() else "*", printable)
    return _WILDCARDS.sub("*", masked)


def log_site(line: str) -> str:
    """The template of a log line; empty for a line without words, or one that continues a stack trace."""
    return _log_template(line[:SCANNED_CHARACTERS].translate(_DIGITS_TO_ZERO))


@lru_cache(maxsize=4096)
def _log_template(line: str) -> str:
    if line.startswith(("\t", "    ")):
        return ""
    text = " ".join(line.split())
    structured = _MESSAGE.search(text)
    before_payload, _, _ = text.partition("{")
    if structured:
        text = structured["json"] or structured["logfmt"]
    elif _THREE_LETTERS.search(before_payload):
        text = before_payload
    template = _masked(text)[:LONGEST_TEMPLATE].lstrip("* ").rstrip('* ="([:,')
    return LOG + template if _THREE_LETTERS.search(template) else ""


@lru_cache(maxsize=4096)
def file_site(operation: str, paths: tuple[str, ...]) -> str:
    """The site of a file operation. ``paths`` holds the file's path, or the old and the new path for a rename."""
    patterns = ("/".join(map(_masked, _RANDOM_NAME.sub("*", path).split("/"))) for path in paths)
    return " ".join(f"{FILE}{operation} {RENAMED_TO.join(patterns)}".split())


def matches(pattern: str, text: str) -> bool:
    """Whether the whole text fits a pattern in which ``*`` matches anything. It takes linear time."""
    first, *rest = pattern.split("*")
    if not rest or not text.startswith(first):
        return text == pattern
    position = len(first)
    for piece in rest[:-1]:
        position = text.find(piece, position)
        if position < 0:
            return False
        position += len(piece)
    return text.endswith(rest[-1]) and len(text) - len(rest[-1]) >= position


class SiteWatcher:
    """Counts the sites in the nodes' log lines and file operations, and finds the watched sites that they match."""

    def __init__(self) -> None:
        self._seen: dict[tuple[int, str], int] | None = None
        """(node, site) -> how often it was reached. None until counting starts."""
        self._watched: frozenset[str] = frozenset()
        self._logs: list[tuple[str, str]] = []
        """(site, pattern) of the watched log sites."""
        self._files: list[tuple[str, str, str]] = []
        """(site, operation, pattern) of the watched file sites."""

    @property
    def idle(self) -> bool:
        return self._seen is None and not self._logs and not self._files

    def watch(self, kinds: Iterable[str]) -> None:
        watched = frozenset(kinds)
        if watched == self._watched:
            return
        self._watched = watched
        self._logs = [(site, f"*{site.removeprefix(LOG)}*") for site in sorted(watched) if site.startswith(LOG)]
        files = []
        for site in sorted(watched):
            if site.startswith(FILE):
                operation, _, pattern = site.removeprefix(FILE).partition(" ")
                files.append((site, operation, pattern or "*"))
        self._files = files

    def log_lines(self, node: int, lines: bytes) -> list[str]:
        """Returns the watched sites that these lines match, in order."""
        if self.idle:
            return []
        reached: list[str] = []
        for line in lines.decode(errors="replace").split("\n"):
            if self._seen is not None:
                self.count(node, log_site(line))
            if self._logs:
                text = " ".join(line.split())
                reached += (site for site, pattern in self._logs if matches(pattern, text))
        return reached

    def file_operation(self, node: int, operation: str, *paths: str) -> list[str]:
        """Return the watched sites that this operation matches. A rename matches by either name or both."""
        if self._seen is not None:
            self.count(node, file_site(operation, paths))
        reached = []
        for site, watched_operation, pattern in self._files:
            if watched_operation == operation:
                names = (RENAMED_TO.join(paths), *paths)
                if any(matches(pattern, " ".join(name.split())) for name in names):
                    reached.append(site)
        return reached

    def count(self, node: int, site: str) -> None:
        seen = self._seen
        if seen is None:
            return
        if (node, site) in seen:
            seen[node, site] += 1
        elif len(seen) < SIGHTINGS_MAX and 0 < len(site.encode()) <= SITE_BYTES_MAX:
            seen[node, site] = 1

    def sites_seen(self) -> list[Sighting]:
        seen = self._seen or {}
        self._seen = {}
        return [Sighting(node, site, times) for (node, site), times in seen.items()]
