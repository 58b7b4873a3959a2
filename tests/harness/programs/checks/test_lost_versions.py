"""The final reads of a versioned store must reflect its acknowledged writes and deletes."""

import pytest

from harness.checkers.calls import Call
from harness.programs.checks.lost_versions import find_lost

WRITE = ("vwrite", "a", "ok", 1)


@pytest.mark.parametrize(
    ("changes", "found", "lost"),
    [
        ([WRITE], [1, "a"], 0),
        ([WRITE], None, 1),
        ([WRITE, ("vcas", [1, "b"], "ok", 2)], [1, "a"], 1),
        ([WRITE, ("vcas", [7, "b"], "ok", None)], [1, "a"], 0),
        ([WRITE, ("vdelete", None, "ok", True)], [1, "a"], 1),
        ([WRITE, ("vdelete", None, "ok", 2)], [2, None], 0),
        ([WRITE, ("vdelete", None, "fail", None)], None, 1),
        ([("vdelete", None, "info", None), WRITE], None, 0),
        ([("vwrite", "late", "info", None), WRITE], [2, "late"], 0),
    ],
)
def test_lost_changes_are_counted(changes, found, lost):
    calls = []
    for index, (function, value, outcome, result) in enumerate([*changes, ("vread", None, "ok", found)]):
        time_ns = 10 * index
        calls.append(Call(index, 0, 0, function, "k", value, time_ns, time_ns, outcome, time_ns + 5, result=result))
    violations, _ = find_lost(calls, calls[-1:])
    assert len(violations) == lost
