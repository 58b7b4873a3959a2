"""Run git safely, and find the commit of the running code.

Git passes its hooks environment variables that name their repository. They are removed here: otherwise, inside a hook,
creating a worktree would damage the commit in progress.
"""

from __future__ import annotations

import os
import subprocess
from importlib import metadata
from pathlib import Path

import msgspec

PACKAGE_ROOT = Path(__file__).resolve().parents[2]
ANSWER_S = 5.0
_ONE_REPOSITORY = frozenset({
    "GIT_ALTERNATE_OBJECT_DIRECTORIES",
    "GIT_COMMON_DIR",
    "GIT_DIR",
    "GIT_GRAFT_FILE",
    "GIT_IMPLICIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_INTERNAL_SUPER_PREFIX",
    "GIT_NAMESPACE",
    "GIT_OBJECT_DIRECTORY",
    "GIT_PREFIX",
    "GIT_QUARANTINE_PATH",
    "GIT_REPLACE_REF_BASE",
    "GIT_SHALLOW_FILE",
    "GIT_WORK_TREE",
})  # fmt: skip
"""As `git rev-parse --local-env-vars` lists them, but for those with settings of the user."""


def outside_hooks() -> dict[str, str]:
    """The environment, without what git says there about one repository."""
    return {name: value for name, value in os.environ.items() if name not in _ONE_REPOSITORY}


def own_commit() -> str:
    """The commit that this code runs or was installed from, never that of a user's enclosing repository; empty if none."""
    try:
        top = _git("rev-parse", "--show-toplevel")
        if top and Path(top).resolve() == PACKAGE_ROOT:
            return _git("describe", "--always", "--dirty")
    except (OSError, subprocess.TimeoutExpired):
        pass
    try:
        source = metadata.distribution("paxos-torture").read_text("direct_url.json")
        return str(msgspec.json.decode(source or "{}").get("vcs_info", {}).get("commit_id", ""))[:12]
    except (metadata.PackageNotFoundError, msgspec.DecodeError):
        return ""


def _git(*arguments: str) -> str:
    ended = subprocess.run(
        ["git", *arguments],
        cwd=PACKAGE_ROOT,
        env=outside_hooks(),
        capture_output=True,
        text=True,
        timeout=ANSWER_S,
        check=False,
    )
    return ended.stdout.strip()
