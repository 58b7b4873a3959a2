"""Checks that a run used the code of the commit under test. The evidence is the files that the run opened.

* No file may belong to another version: the working tree's copy, or an installed one (``OtherBuildRan``).
* What an incremental build has left may not be older than the sources (``StaleBuild``).
* If sources have changed, some program of the commit must have run (``OtherBuildRan``).
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from os.path import relpath
from pathlib import Path
from typing import Self

from harness.errors import HarnessFault, UserError
from harness.programs.virtual.fingerprint import file_hashes
from harness.regression import build_files
from harness.regression.builds import Built, Place
from harness.regression.confined_build import INSTALL_ADVICE, TRUST_VARIABLE, is_build_trusted
from harness.regression.git_command import records
from harness.regression.repository import Repository
from harness.runs.opened_files import SOUGHT, files_given_to_nodes, python_files
from harness.runs.variables import is_own_code
from nemesis.plan import Plan

_PROGRAM_ADVICE = "build the program inside the repository, and let the system file find it relative to `__file__`"


class OtherBuildRan(UserError):
    """A run has not used its commit's code, so its result says nothing about that commit."""


class StaleBuild(OtherBuildRan):
    """A run has used what an earlier build left behind. A build in an empty directory settles the doubt."""


@dataclass(frozen=True)
class Provenance:
    """What is known about one build. All paths are resolved."""

    name: str
    """The commit, for messages."""
    tree: Path
    working_tree: Path
    compared: Collection[str]
    """The files that differ between the compared commits, relative to the tree."""
    edited_ns: Mapping[Path, int]
    """When each source changed that an earlier build in this tree may not have seen. Empty after a clean build."""
    committed: Collection[str]
    """The tracked and the compared files that the build has not rewritten, relative to the tree."""
    began_ns: int
    discarded: Mapping[str, str]
    """Path -> hash of what the build tried to write outside the tree."""
    code: Mapping[str, Collection[str]]
    """See ``build_files.code_by_name``."""

    @classmethod
    def of(cls, name: str, place: Place, built: Built, compared: Collection[str], edited: Collection[str] = ()) -> Self:
        """Call this right after the build. ``edited``: the files that may have changed since the one before it."""
        tree = place.tree.resolve()
        tracked = records(Repository(tree).git("ls-files", "-z"))
        changed_ns = {path: build_files.changed_ns(tree / path) for path in {*tracked, *compared, *edited}}
        leftovers = {path for path in changed_ns.keys() - tracked if build_files.is_binary(tree / path)}
        committed = {path for path in changed_ns if changed_ns[path] <= built.began_ns} - leftovers
        sources = [path for path in committed.intersection(edited) if not path.lower().endswith(build_files.DOCUMENTS)]
        return cls(
            name=name,
            tree=tree,
            working_tree=place.original.resolve(),
            compared=compared,
            edited_ns={tree / path: changed_ns[path] for path in sources},
            committed=committed,
            began_ns=built.began_ns,
            discarded=built.discarded,
            code=build_files.code_by_name(tree),
        )

    def check(self, plan: Plan, paths: Collection[str]) -> None:
        """``paths`` must have all that a run of ``plan`` has opened. Raises OtherBuildRan."""
        self.refuse_other_code(paths)
        given = files_given_to_nodes(plan)
        only_for_clients = _resolved(python_files(plan)).keys() - _resolved(given).keys()
        self.require_own_code([*paths, *given], only_for_clients)

    def explained(self, error: Exception) -> str:
        """Why the system cannot be run, with a hint if its program may have been discarded or not found."""
        installed = [path for path in self.discarded if "/bin/" in path or build_files.is_installed(Path(path))]
        if installed:
            return f"{error}; the build wrote {min(installed)}, but {INSTALL_ADVICE}"
        if "No module named" in str(error):
            return f'{error}; if that is your package, name its folder by an absolute path: PYTHONPATH="$PWD/src"'
        return str(error)

    def refuse_other_code(self, paths: Iterable[str]) -> None:
        """Raise OtherBuildRan if one of these files belongs to another version."""
        opened = _resolved(paths)
        for file in opened:
            self._refuse_working_tree_copy(file)
            self._refuse_installed_copy(file, opened)
        for file in filter(build_files.is_code, opened):
            if self.discarded.get(str(file), opened[file]) != opened[file]:
                raise OtherBuildRan(f"the run of {self.name} used the installed {file}; {INSTALL_ADVICE}")
        self._refuse_stale_products(opened)

    def require_own_code(self, paths: Iterable[str], only_for_clients: Collection[Path] = ()) -> None:
        """If a changed source was not opened, raise OtherBuildRan unless some program of this commit ran."""
        opened = _resolved(paths)
        unseen = [name for name in self.compared if build_files.is_source(name) and self.tree / name not in opened]
        if not unseen or is_build_trusted():
            return
        code = [file for file in opened if file not in only_for_clients and build_files.is_code(file)]
        own = [file for file in code if self._is_own(file, opened[file])]
        others = [file for file in code if file not in own and build_files.is_compiled_program(file)]
        compiled = [name for name in unseen if name.endswith(build_files.COMPILED_SOURCES)]
        is_only_a_launcher = compiled and any(is_own_code(str(file)) for file in others)
        if any(map(build_files.is_binary, own)) or (own and not is_only_a_launcher):
            return
        source = (compiled or unseen)[0]
        others.sort(key=lambda file: not is_own_code(str(file)))
        instead = f"ran {others[0]}, which the build did not make" if others else "opened no program of that build"
        raise OtherBuildRan(
            f"nothing shows that the code of {self.name} ran: {source} has changed, but the nodes {instead}; "
            f"{self._advice(self.tree / source)} (if they do run it, as in an image, set {TRUST_VARIABLE}=1)"
        )

    def _refuse_working_tree_copy(self, file: Path) -> None:
        if file.is_relative_to(self.tree) or not file.is_relative_to(self.working_tree):
            return
        counterpart = self.tree / file.relative_to(self.working_tree)
        if is_own_code(str(file)) and counterpart.is_file():
            raise OtherBuildRan(f"the run of {self.name} used {file} of your working tree; {self._advice(counterpart)}")

    def _refuse_installed_copy(self, file: Path, opened: Mapping[Path, str]) -> None:
        is_in_tree = file.is_relative_to(self.tree)
        if is_in_tree and (not build_files.is_installed(file) or build_files.changed_ns(file) >= self.began_ns):
            return
        originals = self._originals(file)
        if not originals or opened[file] in originals.values() or originals.keys() & opened.keys():
            return
        original = min(originals, key=lambda one: not self._is_committed(one))
        if is_in_tree and self.edited_ns and str(file) not in self.discarded:
            raise self._stale(file, original)
        raise OtherBuildRan(
            f"the run of {self.name} used {file}, which differs from its {original.relative_to(self.tree)}; "
            f"{self._advice(original)}"
        )

    def _originals(self, file: Path) -> dict[Path, str]:
        """The files of the tree of which this one looks like an installed copy, with their hashes."""
        namesakes = _resolved(self.code.get(file.name, ()))
        return {one: digest for one, digest in namesakes.items() if self._may_be_installed_as(one, file)}

    def _may_be_installed_as(self, original: Path, file: Path) -> bool:
        if not original.is_relative_to(self.tree):
            return False
        if file.name.endswith(build_files.SCRIPTS):
            ending = build_files.import_path(file)
            return original.parts[-len(ending) :] == ending and len(build_files.import_path(original)) <= len(ending)
        return build_files.is_binary(original) == build_files.is_binary(file)

    def _refuse_stale_products(self, opened: Collection[Path]) -> None:
        for source in self.edited_ns.keys() & opened:
            if source.suffix == ".py" and (cached := build_files.stale_bytecode(source)):
                raise self._stale(cached, source)
        products = [file for file in opened if self._is_product(file)]
        sources = self.edited_ns.keys() - opened
        if not products or not sources:
            return
        product = max(products, key=build_files.changed_ns)
        source = max(sources, key=self.edited_ns.__getitem__)
        if build_files.changed_ns(product) < self.edited_ns[source]:
            raise self._stale(product, source)

    def _stale(self, product: Path, source: Path) -> StaleBuild:
        return StaleBuild(f"{product.relative_to(self.tree)} is older than {source.relative_to(self.tree)}")

    def _is_committed(self, file: Path) -> bool:
        return str(file.relative_to(self.tree)) in self.committed

    def _is_product(self, file: Path) -> bool:
        if not file.is_relative_to(self.tree) or build_files.is_installed(file):
            return False
        return not self._is_committed(file) and build_files.is_code(file)

    def _is_own(self, file: Path, digest: str) -> bool:
        """Whether this code is a source of the commit, a product of its build, or an exact copy of either."""
        if not file.is_relative_to(self.tree) or build_files.is_installed(file):
            return digest == self.discarded.get(str(file)) or digest in self._originals(file).values()
        if self._is_committed(file) and build_files.is_binary(file):
            return str(file.relative_to(self.tree)) in self.compared
        return True

    def _advice(self, own_file: Path) -> str:
        if own_file.suffix != ".py":
            return _PROGRAM_ADVICE
        root = own_file.parents[len(build_files.import_path(own_file)) - 1]
        folder = Path("$PWD", relpath(root, self.tree))
        return (
            f'set PYTHONPATH="{folder}" at the top of the repository, so that each commit imports its own modules, '
            "and let the system file find scripts relative to `__file__`"
        )


@contextmanager
def checking(provenance: Provenance | None, plan: Plan) -> Iterator[None]:
    """Check the run of ``plan`` in the block, unless nothing was built. Raises OtherBuildRan."""
    if provenance is None:
        yield
        return
    paths: set[str] = set()
    token = SOUGHT.set(paths)
    try:
        yield
    except UserError, HarnessFault:
        provenance.refuse_other_code(paths)  # that may be the cause
        raise
    finally:
        SOUGHT.reset(token)
    provenance.check(plan, paths)


def _resolved(paths: Iterable[str]) -> dict[Path, str]:
    """The existing files behind these paths, with their hashes."""
    return {Path(path).resolve(): digest for path, digest in file_hashes(paths).items()}
