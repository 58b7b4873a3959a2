"""What the opened files say about a change to a program without source lines, such as one in Python."""

from collections.abc import Collection
from pathlib import Path

from harness.regression import build_files
from harness.text.plurals import count


def doubt_without_lines(tree: Path, changed: Collection[str], opened: Collection[str]) -> str:
    """A clause for the verdict. Empty if the runs have loaded each changed source file."""
    sources = [name for name in changed if build_files.is_source(name)]
    if any(name.endswith(build_files.COMPILED_SOURCES) for name in sources):
        return "the gate cannot see whether the changed lines ran"
    files = [Path(path).resolve() for path in opened]
    unloaded = [name for name in sources if (tree / name).is_file() and not _is_loaded(tree / name, files)]
    if not unloaded:
        return ""
    more = f", nor {count(len(unloaded) - 1, 'other')}" if unloaded[1:] else ""
    return f"no run loaded the changed file {unloaded[0]}{more}"


def _is_loaded(source: Path, files: Collection[Path]) -> bool:
    """The build may have copied it."""
    ending = build_files.import_path(source)
    return any(file.parts[-len(ending) :] == ending for file in files)
