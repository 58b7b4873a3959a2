"""Runs the tests that compare a part with a plain model, with the gate's seed.

A first pass with their usual number of examples shows which of them reach the change. These then get many more.
"""

import math
from collections.abc import Sequence
from pathlib import Path

from harness.paxos.gate import arms
from harness.paxos.gate.nearest_tests import NearestTests
from harness.paxos.gate.search import Search
from harness.paxos.gate.session import Session
from harness.paxos.gate.sources import Scope
from harness.paxos.meters.requests import CheckTests
from harness.text.plurals import count

SEED_VARIABLE = "MODEL_SEED"
FACTOR_VARIABLE = "MODEL_FACTOR"
"""``tests/models/scripts.py`` reads both."""
MIN_FACTOR = 10
MAX_FACTOR = 40
SHARED_FACTOR = 80
"""The models that reach the change divide this among themselves, within those limits."""
TYPICAL_S = 0.6
"""About how long a model's usual examples take."""


class ModelStage:
    def __init__(self, session: Session, scope: Scope, search: Search, nearest: NearestTests, code: Path) -> None:
        self._session = session
        self._search = search
        self._tree = "" if scope.is_in_system else str(code)
        self._watched = tuple(path for path in scope.harness if path in (*scope.files, *scope.own_paxos))
        self._files = nearest.models(scope.files, {line.function for line in scope.lines}) if scope.files else []
        if scope.own_paxos and not scope.files:
            self._files = nearest.models_of_own_paxos()
        # A changed constant or field may matter to a test that enters no changed function.
        self._importing = set() if scope.is_confined else set(nearest.importing(self._files, scope.files))

    def run(self, allowed_s: float) -> None:
        """Each job gets that much time, which may be infinite. Raises Violated."""
        session = self._session
        if not self._files:
            return
        began_s = self._search.charged_s([arms.MODELS])
        reaching = self._first_pass(allowed_s)
        if not reaching:
            return
        left_s = allowed_s * session.jobs - (self._search.charged_s([arms.MODELS]) - began_s)
        wanted = max(MIN_FACTOR, min(MAX_FACTOR, SHARED_FACTOR // len(reaching)))
        factor = int(min(wanted, left_s / (TYPICAL_S * len(reaching))))
        if factor < wanted:
            session.skipped.append(f"further examples of {count(len(reaching), 'model')}")
        if factor > 1:
            self._run(reaching, factor, math.inf)
        examples = f"{factor} times their usual examples" if factor > 1 else "their usual examples"
        models = count(len(reaching), "model")
        session.notes.append(f"the models that reach the change passed {examples} ({models}, seed {session.seed})")

    def _first_pass(self, allowed_s: float) -> list[str]:
        """Returns the tests that reach the change, the nearest first."""
        self._run(self._files, 1, allowed_s)
        passed = self._search.passed_models
        reaching = [
            test
            for file in self._files
            for test, has_reached in passed.items()
            if test.startswith(f"{file}::") and (has_reached or file in self._importing)
        ]
        finished = {file for batch in self._search.finished_tests for file in batch.files}
        if not finished.issuperset(self._files):
            self._session.skipped.append("some models")
        elif not reaching:
            self._session.notes.append("no model reaches the change")
        return reaching

    def _run(self, tests: Sequence[str], factor: int, allowed_s: float) -> None:
        session = self._session
        variables = ((SEED_VARIABLE, str(session.seed)), (FACTOR_VARIABLE, str(factor)))
        batches = [
            CheckTests(
                files=tuple(tests[job :: session.jobs]),
                marks="",
                store=str(session.scratch),
                allowed_s=min(allowed_s, session.until_late_s),
                tree=self._tree,
                variables=variables,
                watched=self._watched if factor == 1 else (),
            )
            for job in range(min(session.jobs, len(tests)))
        ]
        self._search.run_tests(batches, arms.MODELS)
        self._search.finish()
