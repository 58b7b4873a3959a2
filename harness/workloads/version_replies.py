"""The replies of a versioned store, as both the workloads and the checkers read them. Parsers raise ValueError."""

from typing import Any, NamedTuple

READ = "vread"
WRITE = "vwrite"
CAS = "vcas"
DELETE = "vdelete"

WATCH = "watch"
FINAL_WATCH = "final-watch"
WATCHES = (WATCH, FINAL_WATCH)


class Event(NamedTuple):
    version: Any
    value: Any
    """None for a delete."""


class Batch(NamedTuple):
    """The reply to a watch."""

    events: tuple[Event, ...]
    position: int
    """The version after which the watcher resumes."""
    compacted: int | None = None


def parse_version(version: Any, *, ordered: bool) -> Any:
    """An integer if versions are ordered, and otherwise a string."""
    if not ordered:
        if type(version) not in (str, int):
            raise ValueError(f"expected a string or an integer as the tag, found {version!r:.60}")
        return str(version)
    is_whole = type(version) is float and version.is_integer()
    if type(version) is int or is_whole or (isinstance(version, str) and version.isdecimal()):
        return int(version)
    raise ValueError(f"expected an integer as the version, found {version!r:.60}")


def parse_read(reply: Any, *, ordered: bool) -> Event | None:
    """None if the key has no value."""
    match reply:
        case None | [_, None]:
            return None
    return _event(reply, ordered)


def parse_batch(reply: Any, after: int) -> Batch:
    """Parse the reply to a watch that began after version ``after``.

    It is ``[[version, value], …]`` or ``{"compacted": version}``. In a history, a map is a tuple of its items.
    """
    if reply is None:  # Go encodes an empty list as null
        return Batch((), after)
    items = list(reply.items()) if isinstance(reply, dict) else reply
    if not isinstance(items, list | tuple):
        raise ValueError(f'expected a list of events or {{"compacted": version}}, found {reply!r:.60}')
    match items:
        case [["compacted" | ":compacted", version]]:
            compacted = parse_version(version, ordered=True)
            return Batch((), max(after, compacted), compacted)
    events = tuple(_event(item, ordered=True) for item in items)
    return Batch(events, max([after, *(event.version for event in events)]))


def _event(pair: Any, ordered: bool) -> Event:
    if not _is_pair(pair) or _is_pair(pair[0]):
        raise ValueError(f"expected [version, value], found {pair!r:.60}")
    version, value = pair
    return Event(parse_version(version, ordered=ordered), value)


def _is_pair(value: Any) -> bool:
    return isinstance(value, list | tuple) and len(value) == 2
