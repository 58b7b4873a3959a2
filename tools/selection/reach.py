"""How far each file is from a change: the length of the shortest chain of imports and names that leads there."""

import heapq
from collections import Counter, defaultdict
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

from tools.selection.change import Change
from tools.selection.references import PRODUCT, References, folder_of, parents_of, project_files

EDITED = 1
"""The distance of an edited file. Only an edited test is nearer."""
REARRANGED = 4
NAMESAKE = 0
"""This and the next three are the lengths of the links in a chain."""
NAMED = 1
SAME_FOLDER = 2
IMPLIED = 3
UNEXPLAINED = 12
"""The distance of every file from a change whose users are unknown."""

SHARED_BY_ALL = ("tests/conftest.py",)
"""Every test loads these, and they name nearly every module. The fixed set covers that, so no chain leads through them."""
KILL_MATRIX = ("harness/devtools/kill_matrix/gate.py", "harness/commands/matrix.py", "docs/kill-matrix.json")
PROSE_AND_PICTURES = (".md", ".png", ".svg", ".html")


def distances(root: Path, change: Change) -> dict[str, float]:
    """A file that does not reach the change is missing.

    A fraction orders files with equally long chains: it is smaller for one that directly uses more edited files.
    """
    changed = dict.fromkeys(change.rearranged, REARRANGED) | dict.fromkeys(change.edited, EDITED)
    paths = sorted({*project_files(root), *changed})
    users: dict[str, list[tuple[str, int]]] = defaultdict(list)
    for user, used, length in _links(root, paths):
        if used in changed or not used.startswith(SHARED_BY_ALL):
            users[used].append((user, length))
    found = _shortest(changed, users)
    if any(_has_unknown_users(path, users) for path in changed):
        found = {path: min(found.get(path, UNEXPLAINED), UNEXPLAINED) for path in paths}
    edits_used = Counter(user for path in change.edited for user, length in users[path] if length < IMPLIED)
    return {path: distance + 1 / (2 + edits_used[path]) for path, distance in found.items()}


def reaches_planted_bugs(distances: dict[str, float]) -> bool:
    """Each of them runs the whole simulator, so either all reach a change or none does."""
    return not distances.keys().isdisjoint(KILL_MATRIX)


def _links(root: Path, paths: list[str]) -> Iterator[tuple[str, str, int]]:
    references = References(root, paths)
    in_folder = defaultdict(list)
    for path in paths:
        in_folder[folder_of(path)].append(path)
    for path in paths:
        named, in_folders = references.of(path)
        yield from ((path, used, NAMED) for used in named)
        yield from ((path, used, IMPLIED) for used in in_folders)
        if _is_test(path):
            yield from ((path, f"{parent}/conftest.py", IMPLIED) for parent in parents_of(path))
            for used in in_folder[folder_of(path).removeprefix("tests/")]:
                is_namesake = PurePosixPath(path).name == f"test_{PurePosixPath(used).name}"
                if not _is_test(used):
                    yield path, used, NAMESAKE if is_namesake else SAME_FOLDER


def _shortest(starts: dict[str, int], users: dict[str, list[tuple[str, int]]]) -> dict[str, int]:
    found: dict[str, int] = {}
    waiting = sorted((distance, path) for path, distance in starts.items())
    while waiting:
        distance, path = heapq.heappop(waiting)
        if path not in found:
            found[path] = distance
            for user, length in users.get(path, ()):
                heapq.heappush(waiting, (distance + length, user))
    return found


def _has_unknown_users(path: str, users: dict[str, list[tuple[str, int]]]) -> bool:
    """True for the project's settings, for a package's `__init__.py`, and for code or data that no test leads to."""
    if _is_test(path):
        return False
    if path.endswith(PROSE_AND_PICTURES) and not path.startswith(PRODUCT):
        return False
    if "/" not in path or path.startswith(".") or path.endswith("/__init__.py"):
        return True
    return not any(map(_is_test, _shortest({path: 0}, users)))


def _is_test(path: str) -> bool:
    return path.startswith("tests/") and PurePosixPath(path).match("test_*.py")
