"""Sites: the moments inside a program at which a fault can be injected. Each is written as the event of a trigger::

    file:rename snapshots/*.tmp       a file operation below the node's folder has completed
    log:starting snapshot up to *     the node has printed a line that contains this text
    line:txn.go:55                    a thread is about to execute this source line
    function:wal.Repair               a thread has entered this function
    file:sync wal following log:voted the operation, soon after the node has reached another site (``file_phases.py``)
    before file:write wal/#.log       a thread is about to make this call, so a fault can fail it (``single_call.py``)
    request:LPUSH jobs                another service has answered this request (``request_steps.py``)

``*`` stands for any text, and ``#`` in a path for a number or id (``file_names.py``). The search learns file and log
sites by masking the numbers and ids in what it observes, so one site covers all occurrences of the same step.
"""

import re
from collections.abc import Callable, Collection, Iterable
from functools import lru_cache
from itertools import chain, product
from typing import NamedTuple, Protocol, runtime_checkable

from harness.text.ansi import CONTROL_SEQUENCE
from nemesis.suggest import did_you_mean
from nemesis.triggers.disk_risks import RISKS
from nemesis.triggers.file_names import NUMBER, shape_of
from nemesis.triggers.file_phases import PHASE_NS, Phases, split_anchor

FILE = "file:"
LOG = "log:"
LINE = "line:"
FUNCTION = "function:"
REQUEST = "request:"

CODE = (LINE, FUNCTION)
BEFORE = "before "
BEFORE_GROWING = "before growing "
"""Only the calls that need new space."""
BEFORE_DIVISIBLE = "before divisible "
"""Only the writes that a lack of space can cut short."""
PREFIXES = (FILE, LOG, *CODE, REQUEST, BEFORE)
CALLS = ("create", "write", "sync", "truncate", "rename", "remove", "allocate", "read")
OPERATIONS = (*CALLS[:-1], *RISKS)
"""What a trigger can wait for without ``before``."""
_CALLS_AT = {BEFORE_GROWING: ("create", "write", "rename", "allocate"), BEFORE_DIVISIBLE: ("write",), BEFORE: CALLS}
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
_UNPRINTABLE = re.compile(rf"{CONTROL_SEQUENCE.pattern}|[\x00-\x1f\x7f-\x9f\ufffd]")
_WILDCARDS = re.compile(r"\*(?:[\W_]*\*)+")
_DIGITS_TO_ZERO = str.maketrans("123456789", "000000000")
"""Masking hides all digits anyway, and most lines then find their template in the cache."""


class Sighting(NamedTuple):
    node: int
    site: str
    times: int


@runtime_checkable
class SiteHost(Protocol):
    def sites_seen(self) -> list[Sighting]:
        """Return the sites that the nodes have reached since the previous call. The first call starts counting."""


def moment_of(event: str) -> str:
    """``BEFORE`` or one of its variants if the event begins with it, and otherwise ""."""
    return next((moment for moment in _CALLS_AT if event.startswith(moment)), "")


def step_of(event: str) -> str:
    """The event without ``before`` and its condition."""
    return event.removeprefix(moment_of(event))


@lru_cache(maxsize=4096)
def operation_of(event: str) -> str:
    """The operation of a file site, and "" for any other event."""
    step = step_of(event)
    return step.removeprefix(FILE).partition(" ")[0] if step.startswith(FILE) else ""


def _call_problem(site: str) -> str:
    moment = moment_of(site)
    allowed = _CALLS_AT[moment]
    if operation_of(site) in allowed:
        return ""
    calls = ", ".join(FILE + call for call in allowed)
    if moment == BEFORE:
        calls += f", {REQUEST}NAME"
    return f"{moment.strip()!r} must be followed by one of {calls}{did_you_mean(operation_of(site), allowed)}"


def site_problem(site: str) -> str:
    """Return an error message for an invalid site, or "". The site starts with one of ``PREFIXES``."""
    if site.startswith(BEFORE + REQUEST):
        return site_problem(step_of(site))
    step, anchor = split_anchor(site)
    if anchor:
        return site_problem(step) or site_problem(anchor)
    if moment_of(site):
        return _call_problem(site)
    if operation_of(site) == "read":
        return f"a fault can begin only before a read; write '{BEFORE}{site}'"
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
    return " ".join(f"{FILE}{operation} {RENAMED_TO.join(map(_path_pattern, paths))}".split())


def _path_pattern(path: str) -> str:
    shape = shape_of(path)
    pattern = "/".join(_WILDCARDS.sub("*", name) for name in shape.replace(NUMBER, "*").split("/"))
    return pattern if pattern.strip("*/") else shape  # or it would match every file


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


class _FilePattern(NamedTuple):
    site: str
    operation: str
    pattern: str
    anchor: str
    moment: str

    def fits(self, paths: tuple[str, ...]) -> bool:
        """A rename fits by either name or both."""
        spellings = [{" ".join(path.split())} for path in paths]
        if NUMBER in self.pattern:
            for spelled, path in zip(spellings, paths, strict=True):
                spelled.add(shape_of(path))
        names = {*map(RENAMED_TO.join, product(*spellings)), *chain(*spellings)}
        return any(matches(self.pattern, name) for name in names)


def file_pattern(site: str) -> _FilePattern:
    step, anchor = split_anchor(site)
    operation, _, pattern = step_of(step).removeprefix(FILE).partition(" ")
    return _FilePattern(site, operation, pattern or "*", anchor, moment_of(site))


class SiteWatcher:
    """Counts the sites in the nodes' log lines and file operations, and finds the watched sites that they match.

    Phases need a ``clock``, and a backend in which one watcher sees both the logs and the files.
    """

    def __init__(self, clock: Callable[[], int] | None = None) -> None:
        self._clock = clock
        self.ignored_nodes: Collection[int] = ()
        """Their sites are not counted."""
        self.without_secrets: Callable[[str], str] = str
        """Puts ``NUMBER`` in place of each secret in a path, because plans and reports show the sites."""
        self._phases = Phases()
        self._seen: dict[tuple[int, str], int] | None = None
        """(node, site) -> how often it was reached. None until counting starts."""
        self._watched: frozenset[str] = frozenset()
        self._logs: list[tuple[str, str]] = []
        """(site, pattern) of the watched log sites and anchors."""
        self._files: list[_FilePattern] = []
        self.follows_files = False
        """Whether file operations are counted or watched."""
        self.watches_calls = False
        """Whether a trigger waits ``before`` a call."""
        self._anchors: frozenset[str] = frozenset()
        self._anchored_ns: dict[int, dict[str, int]] = {}
        """Node -> watched anchor -> when the node last reached it."""

    def watch(self, kinds: Iterable[str]) -> None:
        watched = frozenset([kind for kind in kinds if kind.startswith(PREFIXES)])
        if watched == self._watched:
            return
        self._watched = watched
        self._anchors = frozenset(split_anchor(site)[1] for site in watched) - {""}
        sites = sorted(watched | self._anchors)
        self._logs = [(site, f"*{site.removeprefix(LOG)}*") for site in sites if site.startswith(LOG)]
        self._files = [file_pattern(site) for site in sites if operation_of(site)]
        self.follows_files = self._seen is not None or bool(self._files)
        self.watches_calls = any(watched.moment for watched in self._files)

    def note_start(self, node: int) -> None:
        """A new process does not continue the phase of its predecessor."""
        self._phases.end(node)
        self._anchored_ns.pop(node, None)

    def log_lines(self, node: int, lines: bytes) -> list[str]:
        """Returns the watched sites that these lines match, in order."""
        if self._seen is None and not self._logs:
            return []
        reached: list[str] = []
        for line in lines.decode(errors="replace").split("\n"):
            if self._seen is not None:
                self._count_line(node, log_site(line))
            if self._logs:
                text = " ".join(line.split())
                reached += (site for site, pattern in self._logs if matches(pattern, text))
        return self._note_anchors(node, reached)

    def file_operation(self, node: int, operation: str, *paths: str) -> list[str]:
        """Return the watched sites that this operation matches."""
        if self._seen is not None:
            self._count_operation(node, operation, paths)
        return self.file_call(node, ("",), operation, paths)

    def file_call(self, node: int, moments: Collection[str], operation: str, paths: tuple[str, ...]) -> list[str]:
        """Return the watched sites that match a call at one of these moments. The moment "" is after the call."""
        reached = []
        for watched in self._files:
            is_awaited = watched.operation == operation and watched.moment in moments
            if is_awaited and self._is_in_phase(node, watched.anchor) and self._fits(watched, paths):
                reached.append(watched.site)
        return self._note_anchors(node, reached)

    def _fits(self, watched: _FilePattern, paths: tuple[str, ...]) -> bool:
        if watched.fits(paths):
            return True
        masked = tuple(map(self.without_secrets, paths))
        return masked != paths and watched.fits(masked)

    def _note_anchors(self, node: int, reached: list[str]) -> list[str]:
        """Returns the sites without those that are watched only as anchors."""
        if not self._anchors:
            return reached
        if self._clock:
            for anchor in self._anchors.intersection(reached):
                self._anchored_ns.setdefault(node, {})[anchor] = self._clock()
        return [site for site in reached if site in self._watched]

    def _is_in_phase(self, node: int, anchor: str) -> bool:
        if not anchor:
            return True
        anchored_ns = self._anchored_ns.get(node, {}).get(anchor)
        return self._clock is not None and anchored_ns is not None and self._clock() <= anchored_ns + PHASE_NS

    def _count_line(self, node: int, site: str) -> None:
        self.count(node, site)
        if site and self._clock:
            self._phases.note_log(node, site, self._clock())

    def _count_operation(self, node: int, operation: str, paths: tuple[str, ...]) -> None:
        site = file_site(operation, tuple(map(self.without_secrets, paths)))
        self.count(node, site)
        if self._clock and operation not in RISKS:
            self.count(node, self._phases.step(node, site, self._clock()))

    def count(self, node: int, site: str) -> None:
        seen = self._seen
        if seen is None or node in self.ignored_nodes:
            return
        if (node, site) in seen:
            seen[node, site] += 1
        elif len(seen) < SIGHTINGS_MAX and 0 < len(site.encode()) <= SITE_BYTES_MAX:
            seen[node, site] = 1

    def sites_seen(self) -> list[Sighting]:
        seen = self._seen or {}
        self._seen = {}
        self.follows_files = True
        return [Sighting(node, site, times) for (node, site), times in seen.items()]
