"""The line table (``table.py``) and probed classes (``probes.py``) of a *library*: a jar or a directory of classes.

The JVM does not say where a class came from, so the finder looks for its size and checksum in the libraries that the
JVM has opened. The first hit puts probes into the whole library. In the table, a probe's number takes the place of an
offset in a binary.
"""

import re
import zipfile
import zlib
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

import msgspec

from harness.programs.lines.cache import load_cached, store_cached, table_key
from harness.programs.lines.java.class_file import MALFORMED, ClassFile
from harness.programs.lines.java.probes import MONITOR, ProbedClass, ProbedMethod, add_probes
from harness.programs.lines.own_code import OwnCode
from harness.programs.lines.table import Function, Line, LineTable, Outline

CLASS_BYTES_MAX = 16 << 20
LIBRARIES_MAX = 100
_SYNCHRONIZES = re.compile(rf"{MONITOR}$|java/util/concurrent/(?!TimeUnit)|.*\.(wait|notify|notifyAll)$")
_UNREADABLE = (OSError, EOFError, RuntimeError, ValueError, zipfile.BadZipFile, zlib.error)


class Library(msgspec.Struct, frozen=True):
    table: LineTable
    classes: dict[int, ProbedClass]
    """Keyed by the ``fingerprint`` of the original class file."""


class _Listing(NamedTuple):
    """The facts about a library that are known before its classes are parsed."""

    name: str
    key: str
    fingerprints: frozenset[int]
    read_classes: Callable[[], Iterable[bytes]]


_built_by_key: dict[str, Library] = {}


def fingerprint(size: int, crc32: int) -> int:
    """Identifies a class file by what the directory of a jar records about it."""
    return size << 32 | crc32


class LibraryFinder:
    """Finds the library that a class came from. It remembers paths, so use it for one run only."""

    def __init__(self, own: OwnCode) -> None:
        self._own = own
        self._listings: dict[str, _Listing | None] = {}

    def find(self, name: str, class_fingerprint: int, jars: Iterable[str], class_file: str) -> Library | None:
        """The library that has probes for the class with this name and fingerprint.

        ``jars``: those that the JVM has opened. ``class_file``: the one that the loading thread opened last."""
        if not self._own.has_class(name):
            return None
        with suppress(*_UNREADABLE):
            for listing in self._candidates(name, jars, class_file):
                if listing is not None and class_fingerprint in listing.fingerprints:
                    library = self._load_or_build(listing)
                    return library if class_fingerprint in library.classes else None
        return None

    def _candidates(self, name: str, jars: Iterable[str], class_file: str) -> Iterator[_Listing | None]:
        if class_file.endswith(f"/{name}.class"):
            # Search only the top package, because the class path may be a directory with much else in it.
            package = name.partition("/")[0] if "/" in name else ""
            directory = class_file.removesuffix(f"{name}.class") + package
            yield self._cached_listing(directory, partial(self._list_directory, recursive=bool(package)))
        for jar in jars:
            yield self._cached_listing(jar, self._list_jar)

    def _cached_listing(self, path: str, make: Callable[[Path], _Listing]) -> _Listing | None:
        if path not in self._listings:
            try:
                self._listings[path] = make(Path(path))
            except _UNREADABLE:
                self._listings[path] = None
        return self._listings[path]

    def _list_jar(self, path: Path) -> _Listing:
        with zipfile.ZipFile(path) as jar:
            fingerprints = [fingerprint(entry.file_size, entry.CRC) for entry in _class_entries(jar)]
        key = table_key(msgspec.msgpack.encode(fingerprints), path.name, self._own)
        return _Listing(path.name, key, frozenset(fingerprints), partial(read_jar, path))

    def _list_directory(self, path: Path, recursive: bool) -> _Listing:
        files = sorted(path.rglob("*.class") if recursive else path.glob("*.class"))
        classes = [file.read_bytes() for file in files if file.is_file() and not file.is_symlink()]
        fingerprints = frozenset(fingerprint(len(data), zlib.crc32(data)) for data in classes)
        return _Listing("classes", table_key(b"".join(classes), self._own), fingerprints, lambda: classes)

    def _load_or_build(self, listing: _Listing) -> Library:
        key = listing.key
        library = _built_by_key.get(key) or load_cached(key, Library)
        if library is None:
            library = build_library(key, listing.name, listing.read_classes(), self._own)
            store_cached(key, library, len(library.table.outline.lines))
        if len(_built_by_key) > LIBRARIES_MAX:
            _built_by_key.clear()
        _built_by_key[key] = library
        return library


def read_jar(path: Path) -> Iterator[bytes]:
    with zipfile.ZipFile(path) as jar:
        yield from map(jar.read, _class_entries(jar))


def _class_entries(jar: zipfile.ZipFile) -> list[zipfile.ZipInfo]:
    return [
        entry for entry in jar.infolist() if entry.filename.endswith(".class") and entry.file_size <= CLASS_BYTES_MAX
    ]


def build_library(key: str, name: str, class_files: Iterable[bytes], own: OwnCode) -> Library:
    """A class that cannot be parsed is left out, and so runs unchanged."""
    classes = {}
    methods: list[ProbedMethod] = []
    next_probe = 0
    for data in class_files:
        with suppress(*MALFORMED):
            parsed = ClassFile(data)
            if not own.has_class(parsed.name, parsed.superclass):
                continue
            probed, its_methods = add_probes(parsed, next_probe)
            if its_methods:
                classes[fingerprint(len(data), zlib.crc32(data))] = probed
                methods += its_methods
                next_probe = probed.end_probe
    return Library(_line_table(key, name, methods, next_probe), classes)


def _line_table(key: str, name: str, methods: Sequence[ProbedMethod], probe_count: int) -> LineTable:
    """Overloaded methods are one function. A line that a method shares with a lambda belongs to the method."""
    sizes: Counter[str] = Counter()
    for method in methods:
        sizes[method.name] += method.size
    functions = {function: index for index, function in enumerate(sizes)}
    files = {path: index for index, path in enumerate(sorted({method.path for method in methods}))}

    known_lines: dict[tuple[str, int], Line] = {}
    line_of_probe = {}
    lambdas_last = sorted(methods, key=lambda method: ".lambda$" in method.name)
    for method in lambdas_last:
        for probe, number in method.lines.items():
            line = Line(files[method.path], number, functions[method.name])
            if number:  # 0 stands for the entry of a method without line numbers, which is never shared
                line = known_lines.setdefault((method.path, number), line)
            line_of_probe[probe] = line
    lines = {line: index for index, line in enumerate(sorted(set(line_of_probe.values())))}

    return LineTable(
        key,
        Outline(name, list(files), [Function(*item) for item in sizes.items()], list(lines)),
        lines_at={probe: [lines[line]] for probe, line in line_of_probe.items()},
        entries={method.entry: functions[method.name] for method in methods},
        original=dict.fromkeys(range(probe_count), 0),
        meetings=tuple(sorted({lines[line_of_probe[probe]] for probe in _meetings(methods)})),
    )


def _meetings(methods: Sequence[ProbedMethod]) -> Iterator[int]:
    """Yield the probes around each use of a monitor, of java.util.concurrent or of a synchronized method."""
    synchronized = {method.name for method in methods if method.is_synchronized}
    for method in methods:
        for used, probes in method.uses.items():
            if _SYNCHRONIZES.match(used) or used.replace("/", ".") in synchronized:
                yield from probes
