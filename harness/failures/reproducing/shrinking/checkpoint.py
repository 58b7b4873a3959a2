"""The best plan of an unfinished `torture shrink`, from which the same command resumes."""

import hashlib
from contextlib import suppress
from pathlib import Path

import msgspec

from harness.failures.reproducing.runner import Attempt, Runner, discard_record
from harness.host.ownership import NotReplaced, containing, has_mark, remove_marked, write_marked
from nemesis.plan import Plan, encode_plan
from nemesis.plan.reproducer import Symptom

CHECKPOINT = "shrink-checkpoint.json"
_MARK = containing(b'{"origin":"', b',"best":{')


class _Saved(msgspec.Struct, frozen=True):
    origin: str
    best: Plan
    symptom: Symptom


class ShrinkCheckpoint:
    """A checkpoint belongs to one original plan and one backend. Any other shrink ignores it."""

    def __init__(self, directory: Path, original: Plan, runner: Runner) -> None:
        self._path = directory / CHECKPOINT
        self._origin = f"{runner.backend} {hashlib.sha256(encode_plan(original)).hexdigest()}"
        self._runner = runner

    def save(self, best: Plan, failure: Attempt) -> None:
        saved = _Saved(self._origin, best, failure.failures[0].symptom)
        with suppress(NotReplaced):  # an interrupted shrink then starts again
            write_marked(self._path, msgspec.json.encode(saved), _MARK)

    def exists(self) -> bool:
        return has_mark(self._path, _MARK)

    def resume(self, scratch: Path) -> tuple[Plan, Attempt] | None:
        """The saved plan and a new run of it; None if there is no such plan, or if it no longer fails in that way."""
        try:
            saved = msgspec.json.decode(self._path.read_bytes(), type=_Saved)
        except OSError, msgspec.DecodeError:
            return None
        if saved.origin != self._origin:
            return None
        tactics = self._runner.tactics()
        for _ in range(tactics.tries):
            attempt = tactics.attempt(self._runner, saved.best, scratch)
            if failure := attempt.showing(saved.symptom):
                return saved.best, failure
            discard_record(attempt.directory)
        return None

    def remove(self) -> None:
        remove_marked(self._path, _MARK)
