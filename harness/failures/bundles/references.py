"""Finds the files for a bundle: those of the project that the run opened.

That list lacks what the hooks read, and what nodes opened briefly in real time.
So the plan's code, the files that it names, and the system's mounts are added.
"""

import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from harness.host.files import is_shared_directory
from harness.runs.opened_files import command_words
from harness.systems.loading.find import folder_of, load, located
from harness.systems.loading.from_plan import named_system, system_of
from harness.systems.loading.hooks import images_of, services_of
from harness.systems.loading.imported_files import imported_files
from harness.systems.loading.plan_code import code_of, is_installed
from harness.systems.own_code.own_files import file_of, is_own_file
from harness.systems.system import System
from nemesis.plan import Plan, SystemUsed
lazy from harness.programs.servers.containers.images.cache import local_image


def absolute(path: Path) -> Path:
    """Remove ``..`` but keep links, so that a file stays under the name by which the system opens it."""
    return Path(os.path.abspath(path))  # noqa: PTH100


def own_file(name: str, used: SystemUsed) -> Path | None:
    """The file that a plan's system or workload names, or None if it names a built-in one."""
    name = name.partition("@")[0]
    return absolute(located(file_of(name), used)) if is_own_file(name) else None


def code_files(plan: Plan, more_strings: Iterable[str] = ()) -> set[Path]:
    """The files of the plan's code, and those that its strings name. Installed software is left out."""
    code = code_of(plan)
    files = set(code.files)
    strings = [*more_strings, *code.strings]
    for folder in {Path(named_system(plan).directory).absolute(), *code.folders}:
        files.update(_named_files(strings, folder))
    return set(map(absolute, files))


def referenced_files(plan: Plan, used: SystemUsed, opened: Iterable[str]) -> set[Path]:
    """Files and mounted directories. ``opened``: those that the run executed or read. Installed software is left out."""
    system = system_of(plan)
    folder = folder_of(system) if used.text else Path(used.directory).absolute()
    files = code_files(plan, [*used.arguments, *command_words(plan, system)])
    projects = project_directories(used)
    files.update(file for file in map(Path, opened) if _belongs_to(projects, absolute(file)) and file.is_file())
    modules = set(map(absolute, code_of(plan).files))
    for script in [file for file in files - modules if file.suffix == ".py"]:
        files.update(imported_files(script.read_text("utf-8-sig", errors="replace"), script.parent))
    files.update(folder / source for source in _mount_sources(system) if not source.startswith(("/", "~")))
    return set(map(absolute, files)) - set(local_images(used))


def local_images(used: SystemUsed) -> list[Path]:
    system = load(used)
    found = [local_image(image.name, folder_of(system)) for image in images_of(system).values()]
    return [absolute(path) for path, _ in filter(None, found)]


def project_directories(used: SystemUsed) -> list[Path]:
    """That of the system file, and the one in which the run was started."""
    folders = [Path(used.directory)] if used.directory else []
    if used.text or used.pickled:
        folders.append(folder_of(load(used)))
    return [absolute(folder) for folder in folders if not is_installed(absolute(folder) / "file")]


def _belongs_to(projects: list[Path], file: Path) -> bool:
    """Whether the file is in one of these directories, or near it, as ``../build/server`` is."""
    for project in projects:
        common = Path(os.path.commonpath([project, file]))
        is_in_tool_directory = any(part.startswith(".") for part in file.parent.relative_to(common).parts)
        if is_shared_directory(common):
            is_near = common == project and project != Path("/") and not is_in_tool_directory
        else:
            is_near = common == project or not is_in_tool_directory
        if is_near and not is_installed(file):
            return True
    return False


def absolute_mounts(used: SystemUsed) -> list[str]:
    return sorted({source for source in _mount_sources(load(used)) if source.startswith(("/", "~"))})


def _mount_sources(system: System) -> list[str]:
    mounts = [image.mounts for image in images_of(system).values()]
    mounts += [service.mounts for service in services_of(system)]
    return [source for sources in mounts for source in sources.values()]


def _named_files(strings: Iterable[str], folder: Path) -> Iterator[Path]:
    """An absolute path counts only below ``folder``."""
    names = {name for string in strings for name in (string, *re.split(r"[\s=:,]", string))}
    for name in names:
        file = absolute(folder / name)
        is_in_project = file.is_relative_to(folder) and folder != Path("/")
        if (is_in_project or name.startswith("../")) and os.path.isfile(file) and not is_installed(file):  # noqa: PTH113
            yield file
