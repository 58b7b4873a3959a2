"""What a build server's environment says about the change that it is building."""

import os
from pathlib import Path

import msgspec

TARGET_VARIABLES = (
    "GITHUB_BASE_REF",
    "CI_MERGE_REQUEST_TARGET_BRANCH_NAME",  # GitLab
    "CHANGE_TARGET",  # Jenkins
    "BITBUCKET_PR_DESTINATION_BRANCH",
    "BUILDKITE_PULL_REQUEST_BASE_BRANCH",
    "SYSTEM_PULLREQUEST_TARGETBRANCH",  # Azure
)


class _Push(msgspec.Struct, frozen=True):
    before: str = ""
    after: str = ""


def is_build_server() -> bool:
    return os.environ.get("CI", "").lower() not in ("", "0", "false")


def target_branch() -> str:
    """The branch that a pull request is for. Empty outside one."""
    for variable in TARGET_VARIABLES:
        if branch := os.environ.get(variable):
            return branch.removeprefix("refs/heads/")
    return ""


def commit_before_push(head: str) -> str:
    """Where the branch was before the commit ``head`` was pushed. Empty if this job is not for that push."""
    on_gitlab = _Push(os.environ.get("CI_COMMIT_BEFORE_SHA", ""), os.environ.get("CI_COMMIT_SHA", ""))
    for push in (_push_on_github(), on_gitlab):
        is_new_branch = not push.before.strip("0")
        if push.after == head and push.before != head and not is_new_branch:
            return push.before
    return ""


def _push_on_github() -> _Push:
    try:
        return msgspec.json.decode(Path(os.environ["GITHUB_EVENT_PATH"]).read_bytes(), type=_Push)
    except KeyError, OSError, msgspec.DecodeError:
        return _Push()
