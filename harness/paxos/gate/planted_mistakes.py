"""Checks that a changed search of a ``Consensus`` still finds the mistakes that are planted in small Paxos programs."""

import shlex
import tomllib
from collections.abc import Iterator
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.backends.probe.abilities import why_no_virtual_time
from harness.errors import UserError
from harness.paxos.gate.planted_bugs import RULE
from harness.paxos.gate.revision import CannotRun, Revision
from harness.paxos.gate.session import Session, Violated
from harness.paxos.meters.requests import Checked, Failed, FindMistake
from harness.text.lists import joined
from harness.text.plurals import count

LIST = "benchmarks/own_paxos/gate.toml"
TRIES = 24
BASE_TRIES = 6
"""A miss counts if the base needs at most so many runs. Otherwise it may be bad luck."""
TYPICAL_S = 12.0
"""About how long one mistake takes, with the start and the trial."""


class _Mistake(msgspec.Struct, forbid_unknown_fields=True):
    system: str
    bug: str
    rules: tuple[str, ...]


class _List(msgspec.Struct):
    mistakes: list[_Mistake]


def listed_mistakes(code: Path) -> list[FindMistake]:
    """Empty for a revision without the list. Raises UserError if that is damaged."""
    path = code / LIST
    if not path.exists():
        return []
    try:
        mistakes = msgspec.convert(tomllib.loads(path.read_text(encoding="utf-8")), _List).mistakes
    except (tomllib.TOMLDecodeError, msgspec.ValidationError) as error:
        raise UserError(f"{LIST} cannot be read ({error}); correct it") from error
    programs = path.with_name("programs")
    return [
        FindMistake(one.bug, (f"--system={programs / one.system}", f"--set=bug={one.bug}"), one.rules, TRIES)
        for one in mistakes
    ]


class PlantedMistakeStage:
    """``code`` holds the whole newer revision. Its programs are searched by both revisions."""

    def __init__(self, session: Session, code: Path) -> None:
        self._session = session
        self._code = code
        self._requests = [replace(one, seed=session.seed, store=str(session.scratch)) for one in listed_mistakes(code)]

    def run(self, until: float, at_least: int) -> None:
        """Raises Violated."""
        session = self._session
        found = 0
        if why := why_no_virtual_time():
            session.notes.append(f"no planted mistake was tried: {why}")
        else:
            found = self._try(self._in_time(until, at_least))
        if missing := len(self._requests) - found:
            session.skipped.append(count(missing, "planted mistake"))

    def _try(self, requests: Iterator[FindMistake]) -> int:
        """Returns how many were found."""
        session = self._session
        results = dict(session.each(self._find, requests, "looking for planted mistakes"))
        found = [request.bug for request, is_found in results.items() if is_found]
        unusable = [request.bug for request, is_found in results.items() if not is_found]
        if found:
            session.notes.append(f"the search of your own Paxos still finds {count(len(found), 'planted mistake')}")
        if unusable:
            session.notes.append(f"neither the change nor its base found these planted mistakes: {joined(unusable)}")
        return len(found)

    def _in_time(self, until: float, at_least: int) -> Iterator[FindMistake]:
        session = self._session
        for begun, request in enumerate(self._requests):
            left_s = session.until_late_s if session.is_complete else session.left_s(until)
            if begun < at_least or left_s > TYPICAL_S:
                yield request

    def _find(self, request: FindMistake) -> bool:
        """False if the base does not find it either. Raises Violated if only the base does."""
        session = self._session
        answer = self._ask(session.probed, request)
        if _has_found(answer):
            return True
        if session.base is None or not self._base_finds(session.base, request):
            return False
        options = [option.replace(f"{self._code}/", "") for option in request.options]
        command = shlex.join(["torture", "simulate", *options, f"--seed={request.seed}", f"--runs={request.tries}"])
        sentence = (
            f"the planted mistake {request.bug} no longer breaks {' or '.join(request.rules)}, as it does in the base; "
            f"try `{command}`, which said: {answer.sentence}"
        )
        raise Violated("planted mistakes", request, Failed(RULE, sentence))

    def _base_finds(self, base: Revision, request: FindMistake) -> bool:
        try:
            return _has_found(self._ask(base, replace(request, tries=BASE_TRIES)))
        except CannotRun:
            return False

    def _ask(self, revision: Revision, request: FindMistake) -> Checked | Failed:
        answer: Checked | Failed = revision.ask(request).value
        if isinstance(answer, Checked):
            self._session.extra_s += answer.tracer_s
        return answer


def _has_found(answer: Checked | Failed) -> bool:
    return isinstance(answer, Checked) and bool(answer.rule)
