"""Compares the files that two versions of a user's system have opened. ``provenance`` checks each version alone."""

import time
from collections.abc import Iterator, Mapping
from pathlib import Path

from harness.programs.virtual.fingerprint import file_hashes
from harness.regression import build_files
from harness.regression.provenance import OtherBuildRan, Provenance
from harness.regression.system.runs import CostRun

_ADVICE = (
    "use only relative paths in the build command, and let the system file find the program relative to `__file__`"
)


class Sides:
    """Create it after both builds, and before their runs."""

    def __init__(self, base: Provenance, head: Provenance) -> None:
        self._base = base
        self._head = head
        self._built_ns = time.time_ns()
        self._base_hashes: set[str] = set()
        self._head_hashes: set[str] = set()
        old = file_hashes(str(base.tree / name) for name in base.committed if name in base.compared)
        new = file_hashes(str(head.tree / name) for name in head.committed if name in base.compared)
        self._new_versions = {digest: Path(path) for path, digest in new.items() if digest not in old.values()}

    def add(self, base: CostRun, head: CostRun) -> None:
        """Raises OtherBuildRan if both runs have used one build."""
        for evidence in self._signs_of_one_build(base, head):
            raise OtherBuildRan(f"{self._base.name} and {self._head.name} ran one build: {evidence}; {_ADVICE}")
        self._base_hashes.update(base.opened.values())
        self._head_hashes.update(head.opened.values())

    def ran_identical_files(self, under_faults: Mapping[str, str]) -> bool:
        """``under_faults`` has the files that the newer code has opened in the search, with their hashes."""
        if not self._head_hashes or self._head_hashes != self._base_hashes:
            return False
        later = [Path(path).resolve() for path, digest in under_faults.items() if digest not in self._head_hashes]
        return not any(file.is_relative_to(self._head.tree) for file in later)

    def _signs_of_one_build(self, base: CostRun, head: CostRun) -> Iterator[str]:
        for path, digest in base.opened.items():
            file = Path(path).resolve()
            if not build_files.is_code(file) or not self._was_built(file):
                continue
            if path in head.opened and not build_files.is_installed(file):
                yield f"both used {path}"
            if digest in self._new_versions and not self._base_has_source(digest):
                yield f"both used a copy of {self._new_versions[digest]}"
        edited = {self._base.working_tree / name for name in self._base.compared}
        for program in base.coverage.programs.values():
            for source in map(Path, program.outline().files):
                if source.is_absolute() and source.resolve() in edited:
                    yield f"both were compiled from {source}"

    def _was_built(self, file: Path) -> bool:
        began_ns = min(self._base.began_ns, self._head.began_ns)
        return str(file) in self._base.discarded or began_ns <= build_files.changed_ns(file) <= self._built_ns

    def _base_has_source(self, digest: str) -> bool:
        """A changed file may now equal one that was always there, such as an empty module."""
        return digest in file_hashes(str(self._base.tree / name) for name in self._base.committed).values()
