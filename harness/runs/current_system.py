"""Finds the user's own copy of the system file that a stored plan names.

A system file usually finds the program by its own location. So the copy in a bundle, or in the checkout where the plan
was made, would start the old program, and a retest would say nothing about the user's fix.
"""

import re
import shlex
from contextlib import suppress
from pathlib import Path

from harness.errors import UserError
from harness.host.files import cache_directory
from harness.systems.own_code.own_files import file_of
from nemesis.plan import SystemUsed

_CLASS_HEADER = re.compile(r"^class .*", re.MULTILINE)


def current_system(recorded: SystemUsed, plan_file: Path) -> str | None:
    """The ``--system`` that runs the user's own file with the recorded arguments. None: there is only the plan's copy.

    The file is looked for in the working directory and above it, and beside the plan and above it. Raises UserError if
    the user must choose.
    """
    recorded_file = file_of(recorded.name)
    bundled_files = _bundled_files_around(recorded_file)
    name = recorded_file.relative_to(bundled_files) if bundled_files else recorded_file
    file = _nearby_copy(name, recorded, plan_file)
    if file is not None:
        return _as_option(file, recorded, *recorded.arguments)
    original = Path(recorded.directory, recorded_file)
    if bundled_files and _may_hold_the_program(bundled_files, recorded):
        raise UserError(
            f"{plan_file} comes with its own copy of {name} and of the files that it needs, so it cannot test your fix; "
            f"run this in your project, or name your file with --system. To retest the bundled copy, add "
            f"{_advice(original, recorded)}"
        )
    if not bundled_files and original.is_file():
        raise UserError(
            f"{plan_file} needs {name}, which is not here; run this in your project, or name your file with --system. "
            f"To test the project in which the plan was made, add {_advice(original, recorded)}"
        )
    return None


def _nearby_copy(name: Path, recorded: SystemUsed, plan_file: Path) -> Path | None:
    cwd = Path.cwd()
    if not name.is_absolute() and name.is_file():
        return name
    here = _nearest(name, recorded, cwd)
    if here is not None and here.is_relative_to(cwd):
        return here.relative_to(cwd)
    beside_plan = _nearest(name, recorded, plan_file.resolve().parent)
    if here and beside_plan and not here.samefile(beside_plan):
        raise UserError(
            f"{plan_file} could test two copies of {name.name}; choose one: {_advice(here, recorded)} or "
            f"{_advice(beside_plan, recorded)}"
        )
    return here or beside_plan


def _nearest(name: Path, recorded: SystemUsed, start: Path) -> Path | None:
    """The project may have moved, so any tail of the recorded path can be the file's path within it."""
    parts = name.relative_to(name.anchor).parts
    tails = [Path(*parts[first:]) for first in range(len(parts))]
    candidates = (folder / tail for folder in (start, *start.parents) for tail in tails)
    return next((file for file in candidates if _is_version_of(recorded, file)), None)


def _is_version_of(recorded: SystemUsed, file: Path) -> bool:
    """An unrelated file of the same name, such as the server's source, must not be run as a system file."""
    with suppress(OSError, ValueError):
        if file.is_file() and not _bundled_files_around(file):
            headers = set(_CLASS_HEADER.findall(file.read_text("utf-8-sig")))
            return not headers.isdisjoint(_CLASS_HEADER.findall(recorded.text or ""))
    return False


def _bundled_files_around(file: Path) -> Path | None:
    """The directory of an unpacked bundle's files, if the file is in one."""
    cache = cache_directory("bundles").absolute()
    return next((folder for folder in file.parents if folder.parent.parent == cache), None)


def _may_hold_the_program(bundled_files: Path, recorded: SystemUsed) -> bool:
    """A system file that is alone in its bundle, and does not run itself, starts the user's installed program."""
    descriptions = {file_of(recorded.name), file_of(recorded.workload.partition("@")[0] or recorded.name)}
    has_other_files = any(path.is_file() and path not in descriptions for path in bundled_files.rglob("*"))
    return has_other_files or bool(recorded.images) or "__file__" in (recorded.text or "")


def _as_option(file: Path, recorded: SystemUsed, *arguments: str) -> str:
    class_name = recorded.name.rpartition(".py")[2]  # with its colon, or empty
    return shlex.join([f"{file}{class_name}", *arguments])


def _advice(file: Path, recorded: SystemUsed) -> str:
    return f"--system {_as_option(file, recorded)}"
