"""Builds the two sides of a change to a user's system."""

import dataclasses
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

from msgspec.structs import replace

from harness.regression.build_files import is_binary
from harness.regression.builds import BuildWorkers, Place, PrivateTree, run_build
from harness.regression.change import Change, Reference
from harness.regression.provenance import Provenance
from harness.regression.repository import Commit, Repository
from harness.regression.system.build import Build
from harness.regression.system.stages import Settings
from harness.runs.system_plan import PlanOptions, system_used

WORKING_TREE = "the working tree"


@dataclasses.dataclass(frozen=True)
class Builder:
    """Entering a build raises BuildFailed if the command fails."""

    repository: Repository
    change: Change
    command: str
    asked: PlanOptions
    settings: Settings
    jobs: int

    def newer(self) -> AbstractContextManager[Build]:
        """The working tree is built in place, so that the user can replay its failures."""
        return self.commit(self.change.newer) if self.change.newer else self._in_place()

    def commit(self, commit: Commit) -> AbstractContextManager[Build]:
        return self._private(commit, commit.short, self._log(commit.short))

    def reference(self, reference: Reference) -> AbstractContextManager[Build]:
        since_reference = replace(self.change, files=reference.files)
        return dataclasses.replace(self, change=since_reference).commit(reference.commit)

    def copy_of_working_tree(self) -> AbstractContextManager[Build]:
        """Build a private copy of the working tree, with the user's edits but without the products of earlier builds."""
        head = self.change.head
        new_files = set(self.repository.untracked_files()).intersection(self.change.files)
        new_sources = [name for name in new_files if not is_binary(self.repository.top / name)]
        edited = sorted([*self.repository.changed_files(head), *new_sources])
        return self._private(head, WORKING_TREE, self._log("clean-working-tree"), edited)

    @contextmanager
    def _in_place(self) -> Iterator[Build]:
        self.settings.show(f"building {WORKING_TREE}")
        place = Place(self.repository.top, self.repository.top, Path.cwd())
        # A build that updates a submodule of a linked worktree would otherwise have only half of its writes kept.
        built = run_build(self.command, place, self._log("working-tree"), [self.repository.common_directory])
        provenance = Provenance.of(WORKING_TREE, place, built, self.change.files, edited=self.change.files)
        with BuildWorkers(place, self.jobs) as workers:
            yield Build(provenance, self.asked, workers, self.settings.known)

    @contextmanager
    def _private(self, commit: Commit, name: str, log: Path, edited: Sequence[str] = ()) -> Iterator[Build]:
        self.settings.show(f"building {name}")
        used = system_used(self.asked)
        with PrivateTree(self.repository, self.command, used) as tree:
            built = tree.build(commit, log, edited)
            provenance = Provenance.of(name, tree.place, built, self.change.files)
            settings = tuple(f"{key}={value}" for key, value in used.settings.items())
            asked = replace(self.asked, system=tree.place.system(used), settings=settings)
            with BuildWorkers(tree.place, self.jobs) as workers:
                yield Build(provenance, asked, workers, self.settings.known)

    def _log(self, name: str) -> Path:
        return self.settings.store / "gate" / f"build-{name}.log"
