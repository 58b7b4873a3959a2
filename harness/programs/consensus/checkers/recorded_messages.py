"""The messages of a run, read once for all checks and counts."""

from weakref import WeakKeyDictionary

from harness.checkers.case import Case
from harness.record.arrivals import Arrivals, read_transmissions

_ARRIVALS: WeakKeyDictionary[Case, Arrivals] = WeakKeyDictionary()


def arrivals_in(case: Case) -> Arrivals:
    if case not in _ARRIVALS:
        _ARRIVALS[case] = Arrivals(read_transmissions(case.run.directory, case.started_ns))
    return _ARRIVALS[case]
