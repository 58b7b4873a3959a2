"""Which files of the host make up the build that a run tested. env.json lists them under ``opened``.

In virtual time these are the files that the programs really executed or opened. In real time they are those that the
commands name or import, and that the nodes held when the load began. Parts of the operating system and of Python count
only if they were executed or named.
"""

import os
import sysconfig
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from contextvars import ContextVar
from functools import lru_cache
from itertools import pairwise
from pathlib import Path
from typing import Any

from harness.backends.isolation.network import node_address
from harness.backends.mapped_files import names_in
from harness.backends.python_command import ROOT
from harness.backends.restored_files import as_restored
from harness.errors import UserError
from harness.programs.virtual.fingerprint import file_hashes
from harness.record.store import read_environment
from harness.systems.launching.node_command import client_command, commands_of, make_cluster
from harness.systems.loading.find import located
from harness.systems.loading.from_plan import named_system, system_of
from harness.systems.loading.hooks import has_hook
from harness.systems.loading.imported_files import imported_files, string_literals
from harness.systems.loading.plan_code import code_of
from harness.systems.own_code.own_files import file_of, is_own_file
from harness.systems.system import Cluster, System
from nemesis.plan import Plan, members

OPENED = "opened"
"""The key in env.json. In a backend's facts it holds the paths alone, including those that did not exist."""
OWN_PACKAGES = tuple(ROOT / package for package in ("harness", "nemesis", "paxos_impl"))
_OPERATING_SYSTEM = ("/usr/", "/lib/", "/lib64/", "/bin/", "/sbin/", "/etc/", "/sys/", "/var/cache/", "/var/lib/")
_PYTHON = (f"{sysconfig.get_path('stdlib')}/", *(f"{package}/" for package in (*OWN_PACKAGES, ROOT / "reports")))
_NO_FOLDER = Path("/nonexistent")

SOUGHT: ContextVar[set[str] | None] = ContextVar("sought", default=None)
"""If this is set, a run adds the paths that it has tried to open. Those that are in it already count as opened too."""


def opened_files(run: Path) -> dict[str, str]:
    """Path -> SHA-256 of the files that a stored run executed or read."""
    return opened_in(read_environment(run))


def opened_in(environment: Mapping[str, Any]) -> dict[str, str]:
    return {**environment.get("programs", {}), **environment.get(OPENED, {})}


def with_opened_files(facts: Mapping[str, Any], plan: Plan, run: Path, *, is_complete: bool) -> dict[str, Any]:
    """Add the hashes to a backend's facts. ``is_complete``: the backend has seen every call that opens a file."""
    paths = {_source_of(path.removesuffix(" (deleted)")) for path in facts.get(OPENED, ())}
    paths = set(filter(is_users_file, paths)) | set(facts.get("programs", ()))
    if not is_complete:
        paths.update(*(_used_by_script(path) for path in paths if path.endswith(".py")))
    paths.update(python_files(plan))
    own_directory = f"{run.resolve()}/"
    paths = {path for path in paths if not path.startswith(own_directory)}
    if (sought := SOUGHT.get()) is not None:
        sought.update(paths)
        paths = sought
    return {**facts, OPENED: file_hashes(paths)} if paths or OPENED in facts else dict(facts)


def _source_of(path: str) -> str:
    """Python does not open a module whose bytecode is cached."""
    package, cache, name = path.rpartition("/__pycache__/")
    return f"{package}/{name.partition('.')[0]}.py" if cache else path


def is_users_file(path: str) -> bool:
    if path.endswith(".jar") or "/site-packages/" in path.removeprefix(str(ROOT)):
        return True
    if path.startswith(_PYTHON):
        return False
    return path.startswith(("/usr/local/", "/usr/src/")) or not path.startswith(_OPERATING_SYSTEM)


def python_files(plan: Plan) -> list[str]:
    """The system file, and the files that the plan's code needs. Its other copies do not stand for a file."""
    used = named_system(plan)
    system_files = [located(file_of(used.name), used)] if is_own_file(used.name) else []
    return list(map(str, dict.fromkeys([*system_files, *code_of(plan).files])))


def _imports_of(script: str) -> tuple[str, ...]:
    return _parse(script, _version(script))[0]


def _used_by_script(script: str) -> tuple[str, ...]:
    imports, named = _parse(script, _version(script))
    return (*imports, *named)


def _version(path: str) -> int:
    try:
        return os.stat(as_restored(path)).st_ctime_ns  # noqa: PTH116
    except OSError, ValueError:
        return 0


@lru_cache(maxsize=256)
def _parse(script: str, version: int) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Returns the modules that a script imports, and the files beside it that its strings name."""
    folder = Path(script).parent
    try:
        text = Path(script).read_text("utf-8-sig", errors="replace")
        modules = imported_files(text, folder)
    except OSError, ValueError:
        return (), ()
    strings = {string for source in (text, *modules.values()) for string in string_literals(source)}
    named = (f"{folder}/{string}" for string in strings if not string.startswith("/"))
    return tuple(map(str, modules)), tuple(filter(os.path.isfile, named))


def planned_cluster(plan: Plan, system: System) -> Cluster:
    """The plan's nodes before any backend has given them folders."""
    names = [name for name, _ in members(plan.cluster)]
    return make_cluster(system, names, node_address, _NO_FOLDER)


def command_words(plan: Plan, system: System) -> Iterator[str]:
    """The words of the commands that start the nodes and the client programs."""
    cluster = planned_cluster(plan, system)
    for node in cluster.nodes:
        with suppress(UserError):  # a hook may need what setup() stores
            for command in commands_of(system, node, cluster).values():
                yield from command
            if has_hook(system, "client_command"):
                yield from client_command(system, node, cluster)


def files_given_to_nodes(plan: Plan) -> list[str]:
    """The files that commands name, and those that the ``files`` hook may copy, which no node opens on the host."""
    system = system_of(plan)
    words = list(command_words(plan, system))
    files = files_named_by(words)
    modules = [module.partition(".")[0] for option, module in pairwise(words) if option == "-m"]
    for script in python_files(plan):
        if any(f"/{module}/" in script or script.endswith(f"/{module}.py") for module in modules):
            files.append(script)
        if has_hook(system, "files"):
            on_disk = {Path(word).name for word in words if word.startswith(str(_NO_FOLDER))}
            files += [file for file in _used_by_script(script) if Path(file).name in on_disk]
    return files


def files_named_by(words: Iterable[str]) -> list[str]:
    """The existing files that these words name by their absolute paths, and the modules that those import."""
    names = dict.fromkeys(name for word in words for name in names_in(word) if name.startswith("/"))
    files = list(filter(os.path.isfile, names))
    return [*files, *(module for file in files if file.endswith(".py") for module in _imports_of(file))]
