"""Checks that a changed harness still finds planted bugs. Correct code passes a blind checker, so no search shows that."""

import math
from collections.abc import Iterator
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.paxos.gate.revision import CannotRun
from harness.paxos.gate.session import Session, Violated
from harness.paxos.meters.requests import Failed, FindBug
from harness.text.lists import joined
from harness.text.plurals import count

RULE = "planted-bug/missed"
MATRIX = "docs/kill-matrix.json"
CHECKS = {
    "P36": ("agreement", "crashes", "applied-order", "invariants"),
    "C24": ("durability", "witness", "linearizability"),
    "T22": ("liveness",),
    "T03": ("validity", "exactly-once", "sessions", "local-reads"),
    "C21": ("record",),
}
"""A planted bug -> the checks of a recorded run that it fails within a few plans."""
TRIES_FOR_CHECKS = 24
MAX_USUAL_RUNS = 8.0
"""A rule that takes more runs to break is left to the kill matrix."""
PATIENCE = 9
"""A bug gets this multiple of its usual runs."""
BASE_SHARE = 1 / 3
"""A miss counts if the base needs at most this share of the tries. Otherwise it may be bad luck."""
MIN_NAMED_RULES = 4
"""However short the budget is, so many rules of the changed files are tried."""


class _Row(msgspec.Struct):
    mutant: str
    strategy: str
    trials: int
    schedules_mean: float
    rules: dict[str, int]


class _Matrix(msgspec.Struct):
    rows: list[_Row]


def easiest_bugs(matrix: Path) -> Iterator[FindBug]:
    """For each rule, the planted bug that has broken it soonest. The cheapest come first."""
    try:
        rows = msgspec.json.decode(matrix.read_bytes(), type=_Matrix).rows
    except OSError, msgspec.DecodeError:
        return
    candidates = sorted(
        (row.schedules_mean * row.trials / kills, row.mutant, rule)
        for row in rows
        if row.strategy == "portfolio"
        for rule, kills in row.rules.items()
    )
    covered = set()
    for usual_runs, bug, rule in candidates:
        if usual_runs <= MAX_USUAL_RUNS and rule not in covered and not rule.startswith("harness/"):
            covered.add(rule)
            yield FindBug(bug, math.ceil(PATIENCE * usual_runs), rule=rule)


class PlantedBugStage:
    """The rules that ``changed_text`` names come first."""

    def __init__(self, session: Session, code: Path, changed_text: str) -> None:
        self._session = session
        for_checks = [FindBug(bug, TRIES_FOR_CHECKS, checks) for bug, checks in CHECKS.items()]
        for_rules = sorted(easiest_bugs(code / MATRIX), key=lambda request: request.rule not in changed_text)
        named = sum(request.rule in changed_text for request in for_rules)
        self._requests = [replace(one, store=str(session.scratch)) for one in (*for_checks, *for_rules)]
        self._at_least = len(for_checks) + min(named, MIN_NAMED_RULES)

    def run(self, until: float) -> None:
        """Raises Violated."""
        session = self._session
        begun = session.until(math.inf if session.is_complete else until, self._requests, self._at_least)
        found = 0
        unusable = []
        for request, is_found in session.each(self._find, begun, "looking for planted bugs"):
            if is_found:
                found += 1
            else:
                unusable.append(f"{request.bug} ({request.rule or joined(request.checks)})")
        note = f"the changed harness still finds {count(found, 'planted bug')}"
        if skipped := len(self._requests) - found - len(unusable):
            note += f"; no time was left for {skipped} more"
            session.skipped.append(count(skipped, "planted bug"))
        session.notes.append(note)
        if unusable:
            session.notes.append(f"neither the change nor its base found these planted bugs: {joined(unusable)}")

    def _find(self, request: FindBug) -> bool:
        """False if the base does not find it either. Raises Violated if only the base does."""
        answer = self._session.probed.ask(request).value
        if not answer:
            return True
        if isinstance(answer, Failed):
            problem = f"can no longer be run: {answer.sentence}"
        else:
            problem = f"no longer fails {joined(answer)}, as it does in the base"
            request = replace(request, checks=answer)
        if self._base_finds(request):
            raise Violated("planted bugs", request, Failed(RULE, f"the planted bug {request.bug} {problem}"))
        return False

    def _base_finds(self, request: FindBug) -> bool:
        base = self._session.base
        try:
            return base is not None and not base.ask(replace(request, tries=int(BASE_SHARE * request.tries))).value
        except CannotRun:
            return False
