"""Compares the known findings of both sides. Each one lets the search pass over some failures."""

import re
from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from harness.errors import UserError
from harness.failures.findings.known import Known, parse_known
from harness.regression.change import Change
from harness.regression.repository import Commit, Repository
from harness.regression.result import Narrowing
from harness.regression.system.scope.patterns import quoted
from nemesis.plan.reproducer import Symptom


def newly_known(repository: Repository, change: Change, file: Path | None) -> tuple[Narrowing, ...]:
    """A file that the change has not edited holds for both sides."""
    if file is None or change.base is None:
        return ()
    path = next((name for name in change.files if (repository.top / name).resolve() == file.resolve()), None)
    if path is None:
        return ()

    def entries(commit: Commit | None) -> list[Known]:
        try:
            return parse_known(repository.text(commit, path).removeprefix("\ufeff"), file)
        except UserError:  # the gate has read the file that it uses, so this one has excused nothing
            return []

    return tuple(wider_entries(entries(change.base), entries(change.newer)))


def wider_entries(old: list[Known], new: list[Known]) -> Iterator[Narrowing]:
    """Names, notes and the order do not matter. A symptom may get a more specific message than its wildcards had."""
    for entry in new:
        excused = [symptom for one in old if set(one.cause) == set(entry.cause) for symptom in one.symptoms]
        if not all(any(_is_within(symptom, older) for older in excused) for symptom in entry.symptoms):
            sentence = f"the known finding {quoted(entry.name)} excuses failures that the base did not excuse"
            yield Narrowing.of("known findings", entry.name, sentence)


def _is_within(symptom: Symptom, older: Symptom) -> bool:
    same_otherwise = replace(symptom, message=older.message) == older
    allowed = ".*".join(map(re.escape, older.message.split("*")))
    return same_otherwise and re.fullmatch(allowed, symptom.message, re.DOTALL) is not None
