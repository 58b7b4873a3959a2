"""Writes git histories of the tiny store. Each bug is a plain edit to its source."""

from collections.abc import Collection, Mapping
from pathlib import Path

from harness.regression.repository import Commit, Repository

HERE = Path(__file__).parent
BUILD = "cc -g -o store-server store.c"
_SYNC = "    if (fsync(log_file)) exit(1);\n"
_STORE = "        strcpy(value_of(key), value);\n    } else"
EDITS = {
    "no sync": (_SYNC, ""),
    "rare sync": (_SYNC, "    if (requests % 2 && fsync(log_file)) exit(1);\n"),
    "second sync": ("        append(key, value);\n", "        append(key, value);\n        fsync(log_file);\n"),
    "wait": ("    request[size] = 0;\n", "    request[size] = 0;\n    usleep(3000);\n"),
    "crash": ("    requests++;\n", "    requests++;\n    if (requests == 3) abort();\n"),
    "dropped write": (_STORE, "        if (requests % 3) strcpy(value_of(key), value);\n    } else"),
    "syntax error": ("static void recover(void) {", "static void recover(void) {{"),
}
_IDENTITY = ("-c", "user.name=Test", "-c", "user.email=test@example.invalid", "-c", "commit.gpgsign=false")


def source(edits: Collection[str], release: int = 0) -> str:
    text = (HERE / "store.c").read_text().replace("RELEASE 0", f"RELEASE {release}")
    for name in edits:
        old, new = EDITS[name]
        assert text.count(old) == 1, name
        text = text.replace(old, new)
    return text


def write_history(
    directory: Path, commits: int, edits: Mapping[str, range], branch: range = range(0)
) -> tuple[Repository, list[Commit]]:
    """A first commit and ``commits`` more, of which those in each range have that edit.

    The commits in ``branch`` are on a side branch. As many follow on the main branch without its edits, and then the merge.
    """
    directory.mkdir(parents=True, exist_ok=True)
    repository = Repository(directory.resolve())
    repository.git("init", "--quiet", "--initial-branch", "main")
    (directory / "tiny.py").write_text((HERE / "tiny.py").read_text())
    (directory / "Makefile").write_text(f"all:\n\t{BUILD}\n")
    (directory / ".gitignore").write_text("/store-server\n/store/\n__pycache__/\n")
    beside_branch = range(branch.stop, branch.stop + len(branch))
    made: list[Commit] = []
    for number in range(commits + 1):
        names = [name for name, numbers in edits.items() if number in numbers]
        parents = made[-1:]
        if number in beside_branch:
            names = [name for name in names if edits[name].start not in branch]
        if branch and number == beside_branch.start:
            parents = [made[branch.start - 1]]
        if branch and number == beside_branch.stop:
            parents.append(made[branch.stop - 1])
        (directory / "store.c").write_text(source(names, number))
        repository.git("add", "--all")
        options = [word for parent in parents for word in ("-p", parent.hash)]
        subject = f"Change {number}"
        full_hash = repository.git(*_IDENTITY, "commit-tree", repository.git("write-tree"), *options, "-m", subject)
        made.append(Commit(full_hash, subject, 0))
    repository.git("update-ref", "HEAD", made[-1].hash)
    return repository, made
