"""Catches the failed runs that were made for another purpose, so that none is deleted unseen.

A trial, a shrink, a measurement or an explanation runs plans in a scratch directory, and looks only for its own answer.
So ``execute`` delivers every failed run to the current inbox, and the command that opened the inbox reports what arrives.
The inbox is a directory, which forked workers inherit. A delivery therefore survives a worker that is killed at a deadline.

Only four kinds of failed run are not delivered:

* The caller reports the run itself: ``reported_by_caller``.
* It shows only the failure that the caller is reproducing: ``expecting``.
* An earlier delivery has all of its symptoms.
* It may have seen another build, and so is discarded and repeated: ``holding_back``.
"""

import os
import pickle
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from functools import partial
from pathlib import Path
from typing import NamedTuple

import msgspec

from harness.failures.findings.symptoms import Failure, failures_in, is_same, is_similar
from harness.host.files import write_atomically
from harness.host.temporary import TemporaryDirectory
from harness.record.archives import archived
from harness.record.excuses import WITHHELD
from harness.record.results import Results, Verdict
from harness.stored.plans import load_plan
from nemesis.plan import Plan
from nemesis.plan.reproducer import Symptom

_RUN = ".run"
_SYMPTOMS = ".symptoms"

IsExpected = Callable[[Symptom], bool]


class FailedRun(NamedTuple):
    plan: Plan
    failures: tuple[Failure, ...]
    archive: bytes = b""
    """Its record without the nodes' disks. A run in memory has none, and is recorded by running it again."""

    @property
    def is_certain(self) -> bool:
        """Otherwise the run is INCONCLUSIVE, because its violation could not be counted."""
        return self.failures[0].symptom.rule != WITHHELD

    def only_reproduces(self, symptoms: Sequence[Symptom]) -> bool:
        return all(_is_reproduction(symptoms, failure.symptom) for failure in self.failures)


class _Hold(NamedTuple):
    is_in_doubt: Callable[[], bool]
    runs: list[FailedRun]


class Inbox(NamedTuple):
    directory: Path
    expectations: tuple[IsExpected, ...] = ()
    hold: _Hold | None = None

    def wants(self, failures: Iterable[Failure]) -> bool:
        unexpected = [one for one in failures if not any(expects(one.symptom) for expects in self.expectations)]
        return bool(unexpected) and has_new_symptom(unexpected, self._delivered_symptoms())

    def put(self, run: FailedRun) -> None:
        """The symptoms are written last, so that an interrupted delivery does not keep out the next."""
        if self.hold is not None and self.hold.is_in_doubt():
            self.hold.runs.append(run)
            return
        name = f"{time.time_ns()}-{os.getpid()}"
        symptoms = [failure.symptom for failure in run.failures]
        write_atomically(self.directory / f"{name}{_RUN}", pickle.dumps(run))
        write_atomically(self.directory / f"{name}{_SYMPTOMS}", msgspec.json.encode(symptoms))

    def take(self) -> list[FailedRun]:
        """Remove and return the runs that have arrived, the oldest first."""
        runs = []
        for path in sorted(self.directory.glob(f"*{_RUN}")):
            runs.append(pickle.loads(path.read_bytes()))
            path.unlink()
        return runs

    def discard(self, is_reported: Callable[[FailedRun], bool]) -> None:
        """Remove the runs that the caller turns out to have reported in its own way."""
        for run in self.take():
            if not is_reported(run):
                self.put(run)

    def _delivered_symptoms(self) -> list[Symptom]:
        files = self.directory.glob(f"*{_SYMPTOMS}")
        return [symptom for path in files for symptom in msgspec.json.decode(path.read_bytes(), type=list[Symptom])]


_current: ContextVar[Inbox | None] = ContextVar("inbox", default=None)


def has_new_symptom(failures: Iterable[Failure], seen: Sequence[Symptom]) -> bool:
    return any(not any(is_same(one, failure.symptom) for one in seen) for failure in failures)


def symptoms_of(directory: Path, results: Results) -> list[Symptom]:
    return [failure.symptom for failure in failures_in(results.violations, directory, results.started_ns)]


def _is_reproduction(symptoms: Sequence[Symptom], symptom: Symptom) -> bool:
    return any(is_similar(one, symptom) for one in symptoms)


# -- for those who run plans


def deliver_record(directory: Path, results: Results) -> None:
    """Deliver a checked run if it has failed."""
    if results.verdict is Verdict.FAIL and _current.get() is not None:
        failures = failures_in(results.violations, directory, results.started_ns)
        deliver(load_plan(directory / "plan.json"), failures, directory)


def deliver_even_if_withheld(directory: Path, results: Results) -> None:
    """Also deliver a run whose violation could not be counted. No PASS may follow that either."""
    deliver_record(directory, results)
    withheld = [excuse for excuse in results.excused if excuse.rule == WITHHELD]
    if withheld and results.verdict is Verdict.INCONCLUSIVE:
        suspicion = Failure(Symptom(WITHHELD, WITHHELD), withheld[0].example)
        deliver(load_plan(directory / "plan.json"), [suspicion], directory)


def deliver(plan: Plan, failures: Sequence[Failure], record: Path | None = None) -> None:
    inbox = _current.get()
    if inbox is not None and inbox.wants(failures):
        inbox.put(FailedRun(plan, tuple(failures), archived(record) if record else b""))


def forward(runs: Iterable[FailedRun]) -> None:
    """Deliver the runs that another inbox has received."""
    inbox = _current.get()
    for run in runs:
        if inbox is not None and inbox.wants(run.failures):
            inbox.put(run)


def reported_by_caller() -> AbstractContextManager[None]:
    """The caller keeps and reports each failed run of the block."""
    return _using(None)


def expecting(is_expected: IsExpected) -> AbstractContextManager[None]:
    """A run of the block is delivered only if it has a symptom that is not expected."""
    inbox = _current.get()
    return _using(inbox and inbox._replace(expectations=(*inbox.expectations, is_expected)))


def reproducing(*symptoms: Symptom) -> AbstractContextManager[None]:
    """Expect the failures that count as a reproduction of these, which the caller has reported already."""
    return expecting(partial(_is_reproduction, symptoms))


def holding_back(runs: list[FailedRun], is_in_doubt: Callable[[], bool]) -> AbstractContextManager[None]:
    """A run of the block that ends while ``is_in_doubt`` is added to ``runs`` instead. ``forward`` those that count."""
    inbox = _current.get()
    return _using(inbox and inbox._replace(hold=_Hold(is_in_doubt, runs)))


# -- for those who report


@contextmanager
def open_inbox() -> Iterator[Inbox]:
    """Receive the failed runs of the block. The caller must take them before the block ends."""
    with TemporaryDirectory() as directory, _using(Inbox(directory)):
        yield Inbox(directory)


@contextmanager
def collected_if_remote() -> Iterator[list[FailedRun]]:
    """For a job whose worker may be on another machine, and so has no inbox.

    The list is then filled when the block ends. The job returns it, and its caller passes it to ``forward``.
    """
    runs: list[FailedRun] = []
    if _current.get() is not None:
        yield runs
        return
    with open_inbox() as inbox:
        yield runs
        runs += inbox.take()


@contextmanager
def _using(inbox: Inbox | None) -> Iterator[None]:
    token = _current.set(inbox)
    try:
        yield
    finally:
        _current.reset(token)
