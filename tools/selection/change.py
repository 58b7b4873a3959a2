"""Finds the base, and the files that differ from it."""

import ast
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from harness.regression.branches import authoritative, main_branches
from harness.regression.changed_lines import is_docstring
from harness.regression.release import FILE as LAST_RELEASE
from harness.regression.repository import Commit, Repository
from tools.selection.references import parse, project_files


@dataclass(frozen=True)
class Change:
    description: str
    """What the change is compared with, and any assumption behind that."""
    edited: frozenset[str]
    """The files with new, edited or deleted code or data."""
    rearranged: frozenset[str] = frozenset()
    """The Python files whose code has only moved, or in which only imports and comments differ."""
    new_definitions: frozenset[tuple[str, str]] = frozenset()
    """The file and the name of each new or edited top-level function or class."""


def find_change(root: Path, base_name: str = "") -> Change:
    """Without a base, every file counts as edited. Raises UserError if ``base_name`` names no commit."""
    repository = Repository.around(root)
    if repository is None or repository.top != root.resolve():
        return _everything(root, "this folder has no git history")
    if base_name:
        return _since(repository, repository.commit(base_name), "as requested")
    if release := _last_release(repository):
        return _since(repository, release, "the last release")
    if fork := _fork_from_main(repository):
        return _since(repository, fork, "the merge base; this clone lacks the last release")
    return _everything(root, "this clone has neither the last release nor a merge base")


def _everything(root: Path, reason: str) -> Change:
    return Change(f"Every file counts as changed, because {reason}", frozenset(project_files(root)))


def _last_release(repository: Repository) -> Commit | None:
    entries = (line.partition("#")[0].strip() for line in repository.text(None, LAST_RELEASE).splitlines())
    name = next(filter(None, entries), "")
    return repository.find(name) if name else None


def _fork_from_main(repository: Repository) -> Commit | None:
    head = repository.commit("HEAD")
    for branch in authoritative(main_branches(repository, head)):
        fork = repository.merge_base(branch.tip, head.hash)
        if fork is not None and fork != head:
            return fork
    return None


def _since(repository: Repository, base: Commit, why: str) -> Change:
    """Definitions are compared across all changed modules, so a renamed or split module is not an edit."""
    paths = {*repository.changed_files(base), *repository.untracked_files()}
    modules = [path for path in paths if path.endswith(".py")]
    old = {path: _statements(repository.text(base, path)) for path in modules}
    new = {path: _statements(repository.text(None, path)) for path in modules}
    removed = _missing(old, new)
    added = _missing(new, old)
    rearranged = {path for path in modules if not removed[path] and not added[path]}
    return Change(
        description=f"The change is everything since {base.short} ({why})",
        edited=frozenset(paths - rearranged),
        rearranged=frozenset(rearranged),
        new_definitions=frozenset((path, name) for path, names in added.items() for name in names),
    )


def _statements(text: str) -> dict[str, str]:
    """Each top-level statement other than an import or a docstring -> the name that it defines, if any."""
    return {
        ast.dump(statement): getattr(statement, "name", "")
        for statement in parse(text).body
        if not isinstance(statement, ast.Import | ast.ImportFrom) and not is_docstring(statement)
    }


def _missing(modules: Mapping[str, dict[str, str]], others: Mapping[str, dict[str, str]]) -> dict[str, list[str]]:
    """For each module, the names of its statements that none of the others has."""
    known = set[str]().union(*others.values())
    return {path: [name for code, name in own.items() if code not in known] for path, own in modules.items()}
