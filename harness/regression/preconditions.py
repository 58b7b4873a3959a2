"""Checks that stop a gate before it runs anything, because it could overlook a part of the change."""

import re
from pathlib import Path

from harness.errors import UserError
from harness.regression.base import NO_HISTORY
from harness.regression.change import Change
from harness.regression.repository import Repository
from harness.regression.result import GateResult

_STORED_FILE = re.compile(
    r"""
      index\.html | (.*/)?(latest|\.git\w+|\.keep|README\.md)
    | (gate|bisect|compare)/.*\.(html|json|jsonl|log|md|png|xml)
    | .*/\d{8}T\d{6}.*  # a run or a campaign
    """,
    re.VERBOSE,
)
"""What a store holds, in case it was committed."""


def without_base(change: Change) -> GateResult:
    """The inconclusive result for a change that has no base."""
    why = f"{NO_HISTORY}; fetch more history" if change.why == NO_HISTORY else change.why
    reason = f"{why}, or name the base with --base COMMIT"
    head = "the working tree" if change.edited else change.head.short
    return GateResult("no base", head, 0, (), (), unknown=(reason,), change=change)


def refuse_store_among_sources(repository: Repository, store: Path, head_name: str | None) -> None:
    """The gate writes into the store, and ignores what changes there. Raises UserError."""
    folder = store.resolve()
    if folder == repository.top or not folder.is_relative_to(repository.top):
        return
    prefix = str(folder.relative_to(repository.top))
    for path in repository.tracked_files(prefix, repository.commit(head_name or "HEAD")):
        if not _STORED_FILE.fullmatch(path.removeprefix(f"{prefix}/")):
            raise UserError(
                f"the gate writes its results to {store}/, but your project has files there, such as {path}; "
                "choose another folder with --store"
            )
