"""What a retest tests, and how that differs from the failing run.

Today's files are those that the retest's own runs have opened, so they are right whatever PATH or a system file does.
Files are matched by name and content, because a project may be checked out anywhere.
"""

import shlex
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path

import msgspec

from harness.backends.isolation.network import node_address
from harness.backends.virtual.fingerprint import file_hashes
from harness.errors import UserError
from harness.failures.reproducing.failing_build import RecordedBuild, build_of
from harness.plugins.registry import plugin_for
from harness.redaction.masking import Mask
from harness.runs.variables import HIDDEN, is_own_code, names_used_by
from harness.systems.incarnation import commands_of, make_cluster
from harness.systems.resolve import named_system, system_of
from harness.systems.secret_values import secrets_of
from nemesis.plan import Plan, Plant, SystemUsed, members
from nemesis.reproducer import FailingBuild

NAMES_SHOWN = 5


class Tested(msgspec.Struct):
    """What a retest ran. Secrets are masked."""

    system: str = ""
    command: list[str] = []
    """The command line of the first node, without ``arguments``. Empty if an image or a hook decides it."""
    arguments: list[str] = []
    settings: dict[str, str] = {}
    variables: dict[str, str] = {}
    programs: list[str] = []
    """The programs and the user's files that the runs opened, and the images."""
    changes: list[str] = []
    """The differences from the failing run."""
    is_failing_build_known: bool = False
    """If not, ``changes`` lacks the files and the variables."""


class Changes:
    """Compares ``plan``, which runs today, with the failing run.

    ``system`` and ``mutant`` are those of the stored plan. ``declared``: the user's words for a change that cannot be
    seen. ``on_cluster``: the runs happen on other machines.
    """

    def __init__(
        self,
        plan: Plan,
        system: SystemUsed | None,
        mutant: Plant | None,
        failing: RecordedBuild | None,
        declared: str | None = None,
        *,
        on_cluster: bool,
    ) -> None:
        self._declared = declared
        self._plan = plan
        self._failing = failing
        self._on_cluster = on_cluster
        self._used = used = named_system(plan)
        self._system_before = system or used
        self._of_configuration = list(_configuration_changes(self._system_before, used))
        self._of_code = list(_code_changes(self._system_before, used))
        if mutant != plan.mutant:
            self._of_code.append("the planted bug")
        if declared:
            self._of_code.append(f"{declared} (as you say)")
        self._files: dict[str, str] = {}
        self._today = FailingBuild()
        self._missing_variables: list[str] = []
        self.tested = Tested(used.name, _first_command(plan), list(used.arguments), dict(used.settings))
        self.tested.is_failing_build_known = failing is not None

    def add(self, files: Mapping[str, str]) -> None:
        """Note the files that a run has opened. Raises UserError if they are not those of the user's build."""
        if self._on_cluster:
            _must_match_local_files(files)
        if self._today.files and files.keys() <= self._files.keys():
            return
        self._must_be_own_copy(files)
        self._files |= files
        self._today = build_of(self._plan, self._files)
        tested = self.tested
        tested.variables = self._today.variables
        programs = [path for path in self._files if is_own_code(path) or "bin/" in path]
        tested.programs = [*sorted(programs, key=lambda path: not is_own_code(path)), *self._used.images]
        self._missing_variables = self._find_missing_variables()
        changes = [*self._of_configuration, *self._variable_changes(), *self._of_code, *self._changed_files()]
        tested.changes = list(dict.fromkeys(changes))

    @property
    def files(self) -> Mapping[str, str]:
        """Path -> hash of the files that the runs have opened."""
        return self._files

    @property
    def has_other_configuration(self) -> bool:
        return bool(self._of_configuration or list(self._variable_changes()))

    def objection(self) -> str:
        """Why passing runs would not show a fix; empty if they would."""
        if self._missing_variables and not self._declared:
            return (
                f"The failing run had {listed(self._missing_variables)} in its environment, and this one has not. Set "
                "each variable; if removing it is your fix, say so with --changed."
            )
        if self._failing is not None and not self.tested.changes:
            return (
                "Nothing has changed since the failure, so this cannot show a fix. Rebuild your program; if your fix is "
                "in none of the listed files, describe it with --changed."
            )
        return ""

    def summary(self) -> str:
        """The differences in one or two sentences."""
        text = f"Changed since the failure: {listed(self.tested.changes)}." if self.tested.changes else ""
        if self._failing is None:
            text += " The plan does not record the failing build, so the program may be the same one."
        return text.strip()

    def _changed_files(self) -> Iterator[str]:
        if self._failing is None:
            return
        before, now = self._failing.build.files, self._today.files
        names_before = {Path(path).name for path in before}
        names_now = {Path(path).name for path in now}
        is_one_gone = any(is_own_code(path) and Path(path).name not in names_now for path in before)
        hashes_before = set(before.values())
        for path in sorted(now, key=lambda path: not is_own_code(path)):
            name = Path(path).name
            if now[path] in hashes_before:
                continue
            if name in names_before:
                yield name
            elif is_own_code(path) and (is_one_gone or _modified_s(path) > self._failing.recorded_s):
                yield name  # any other file may have been there, unused or unrecorded

    def _variable_changes(self) -> Iterator[str]:
        if self._failing is None or not self._failing.has_variables:
            return
        before = self._failing.build.variables
        for name, value in self._today.variables.items():
            if before.get(name) != value:
                yield f"variable {name}={value} (was {before.get(name, 'not set')})"
        yield from (f"variable {assignment} is not set" for assignment in self._missing_variables)

    def _find_missing_variables(self) -> list[str]:
        """Those of the failing run that are not set, although today's programs may still read them."""
        before = self._failing.build.variables if self._failing else {}
        still_read = names_used_by(self._files, frozenset(before.keys() - self._today.variables.keys()))
        return [name if before[name] == HIDDEN else f"{name}={before[name]}" for name in sorted(still_read)]

    def _must_be_own_copy(self, files: Mapping[str, str]) -> None:
        """In a second checkout, PATH or an argument may still lead to the first one."""
        here = Path.cwd()
        there = Path(self._system_before.directory or (self._failing and self._failing.build.directory) or here)
        system_file = Path(self._used.name).absolute()
        if here == there or (self._used.text and not system_file.is_relative_to(here)):
            return  # the user has chosen that project
        for path in map(Path, filter(is_own_code, files)):
            if path.is_relative_to(there) and not (path.is_relative_to(here) and here.is_relative_to(there)):
                own = str(here / path.relative_to(there))
                if file_hashes([own]).get(own, files[str(path)]) != files[str(path)]:
                    raise UserError(
                        f"the retest ran {path}, from the directory of the failing run, but your {own} differs from it; "
                        f"make PATH and the system's arguments lead to your copy, or run this in {there}"
                    )


def listed(items: list[str]) -> str:
    more = f" and {len(items) - NAMES_SHOWN} more" if len(items) > NAMES_SHOWN else ""
    return ", ".join(items[:NAMES_SHOWN]) + more


def _configuration_changes(before: SystemUsed, now: SystemUsed) -> Iterator[str]:
    if before.arguments != now.arguments:
        yield f"arguments {shlex.join(now.arguments) or 'none'} (were {shlex.join(before.arguments) or 'none'})"
    for name in dict.fromkeys([*now.settings, *before.settings]):
        value, earlier = (used.settings.get(name, "its default") for used in (now, before))
        if value != earlier:
            yield f"setting {name}: {value} (was {earlier})"


def _code_changes(before: SystemUsed, now: SystemUsed) -> Iterator[str]:
    """A pickle differs from session to session, and a handwritten plan has no copy of the file, so these say nothing."""
    name = Path(now.name).name
    if before.text is not None and now.text is not None:
        if before.text != now.text:
            yield name.partition(":")[0]
    elif Path(before.name).name != name:
        yield f"system {name} (was {before.name})"
    yield from (f"image {image}" for image, digest in now.images.items() if digest not in before.images.values())


def _first_command(plan: Plan) -> list[str]:
    if plugin_for(plan).has_simulator:
        return []
    with suppress(Exception):  # a hook may need what setup() stores, and the run reports any real mistake
        system = system_of(plan)
        cluster = make_cluster(system, [name for name, _ in members(plan.cluster)], node_address, Path("DATA"))
        first, *_ = commands_of(system, cluster.nodes[0], cluster).values()
        return list(map(Mask(secrets_of(plan)).text, first))
    return []


def _must_match_local_files(files: Mapping[str, str]) -> None:
    for path, digest in file_hashes(filter(is_own_code, files)).items():
        if files[path] != digest:
            raise UserError(f"a worker of the cluster has another version of {path} than you; copy your build to it")


def _modified_s(path: str) -> float:
    try:
        return Path(path).stat().st_mtime
    except OSError:
        return 0.0
