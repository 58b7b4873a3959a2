"""Runs git without side effects, and with output that does not depend on the user's preferences."""

import os
import re
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from harness.errors import UserError
from harness.record.own_commit import git_environment

_FIXED_SETTINGS = (
    # These would run the user's programs, or write to the repository.
    f"core.hooksPath={os.devnull}",
    "core.fsmonitor=",
    "core.splitIndex=false",
    "diff.autoRefreshIndex=false",
    "gc.auto=0",
    "index.sparse=false",
    "maintenance.auto=false",
    "submodule.recurse=false",
    # These would hide an edit, or change the output.
    "core.checkStat=default",
    "core.ignoreStat=false",
    "core.trustCtime=true",
    "core.untrackedCache=false",
    "color.ui=false",
    "diff.submodule=short",
    "i18n.logOutputEncoding=UTF-8",
    "log.showSignature=false",
)
_SUBMODULE_MODE = "160000"
_PREFERENCE_VARIABLES = re.compile(r"GIT_(CONFIG|DIFF_OPTS|EXTERNAL_DIFF|ATTR_SOURCE|\w+_PATHSPECS)")
_TRANSPORT_VARIABLES = re.compile(r"GIT_(ALLOW_PROTOCOL|ASKPASS|EXEC_PATH|(HTTP|LFS|PROXY|SSH|SSL)\w*)")


def run_git(directory: Path, arguments: Sequence[str], environment: Mapping[str, str], stdin: str = "") -> str:
    """Returns what git printed. Raises UserError if it fails."""
    settings = [word for setting in _FIXED_SETTINGS for word in ("-c", setting)]
    command = ["git", "-C", str(directory), "--no-optional-locks", *settings, *arguments]
    data = stdin.encode(errors="surrogateescape")
    try:
        done = subprocess.run(command, env=environment, input=data, capture_output=True, check=False)
    except FileNotFoundError:
        raise UserError("git is not installed; install it to compare revisions") from None
    if done.returncode:
        name = arguments[2] if arguments[0] == "-c" else arguments[0]
        raise UserError(f"git {name} failed in {directory}: {done.stderr.decode(errors='replace').strip()}")
    return done.stdout.decode(errors="surrogateescape").removesuffix("\n")


def reading_environment() -> dict[str, str]:
    """For the user's repository. Their settings apply, since they say which files are ignored and how lines end."""
    return {name: value for name, value in git_environment().items() if not _PREFERENCE_VARIABLES.fullmatch(name)}


def isolated_environment(settings: Sequence[tuple[str, str]]) -> dict[str, str]:
    """For a private clone. ``settings`` replace those of the user and the machine, and are never written to disk."""
    environment = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith("GIT_") or _TRANSPORT_VARIABLES.fullmatch(name)
    }
    settings = [*settings, ("core.attributesFile", os.devnull)]
    for index, (key, value) in enumerate(settings):
        environment[f"GIT_CONFIG_KEY_{index}"] = key
        environment[f"GIT_CONFIG_VALUE_{index}"] = value
    return environment | {
        "GIT_CONFIG_COUNT": str(len(settings)),
        "GIT_CONFIG_GLOBAL": os.devnull,
        "GIT_CONFIG_NOSYSTEM": "1",
        "GIT_ATTR_NOSYSTEM": "1",
        "GIT_TERMINAL_PROMPT": "0",
    }


def records(listing: str) -> list[str]:
    """Split the output of a command that was given `-z`."""
    return [record for record in listing.split("\0") if record]


def submodule_commits(listing: str) -> dict[str, str]:
    """The commit of each submodule by its path, from the output of `git ls-files --stage -z`."""
    commits = {}
    for entry in records(listing):
        details, _, path = entry.partition("\t")
        mode, commit, _ = details.split()
        if mode == _SUBMODULE_MODE:
            commits[path] = commit
    return commits
