"""Assertions in the format of the Antithesis SDKs."""

import json
from pathlib import Path

import pytest

from harness.record.assertions import PARTS_MAX, SHARED, VARIABLE, environment, part
from harness.record.results import Verdict
from tests.harness.programs.checks.recordings import Run


def line(kind: str, *, hit: bool = True, condition: bool = False, must_hit: bool = True) -> str:
    fields = {"assert_type": kind, "hit": hit, "condition": condition, "must_hit": must_hit, "message": "m", "id": "m"}
    return (
        json.dumps({"antithesis_assert": fields | {"location": {"file": "a.go", "begin_line": 7}, "details": None}})
        + "\n"
    )


def write(run: Run, text: str, incarnation: int = 1) -> None:
    Path(environment(run.directory, "n2", incarnation)[VARIABLE]).write_text('{"antithesis_sdk": {}}\n' + text)


@pytest.mark.parametrize(
    ("text", "rules", "never_held"),
    [
        (line("always", condition=True), [], []),
        (line("always", hit=False), [], ["always: m"]),
        (line("always", hit=False, must_hit=False), [], []),
        (line("always", condition=True) + line("always"), ["assertion/always"], []),
        (line("reachability", hit=False, must_hit=False), [], []),
        (line("reachability", must_hit=False), ["assertion/unreachable"], []),
        (line("reachability", hit=False), [], ["reachable: m"]),
        (line("reachability", hit=False) + line("reachability", condition=True), [], []),
        (line("sometimes"), [], ["sometimes: m"]),
        (line("always", condition=True) + line("always")[:60], [], []),  # killed while writing
    ],
)
def test_each_assertion_kind_has_the_right_verdict(
    tmp_path: Path, text: str, rules: list[str], never_held: list[str]
) -> None:
    run = Run(tmp_path)
    write(run, text)
    check = run.check("assertions")
    assert ([one.rule for one in check.violations], check.stats["never_held"]) == (rules, never_held)
    if check.coverage.checked:
        assert check.verdict is (Verdict.FAIL if rules else Verdict.PASS)
    else:
        assert check.not_tested


def test_sometimes_assertion_needs_to_hold_in_only_one_incarnation(tmp_path: Path) -> None:
    run = Run(tmp_path)
    write(run, line("sometimes", condition=True))
    write(run, line("sometimes"), incarnation=2)
    assert run.check("assertions").stats["reached"] == {"sometimes: m": 1}


@pytest.mark.parametrize(("start", "verdict"), [(SHARED, Verdict.PASS), (b"", Verdict.INCONCLUSIVE)])
def test_truncated_shared_assertion_file_does_not_pass(tmp_path: Path, start: bytes, verdict: Verdict) -> None:
    run = Run(tmp_path)
    path = Path(environment(run.directory, "n2", 1)[VARIABLE])
    part(path, PARTS_MAX).touch()
    path.write_bytes(start + line("always", condition=True).encode())
    assert run.check("assertions").verdict is verdict


def test_assertion_printed_by_a_client_is_checked(tmp_path: Path) -> None:
    run = Run(tmp_path)
    (tmp_path / "logs" / "clients-2.log").write_text(line("always"))
    assert run.rules("assertions") == ["assertion/always"]


def test_printed_assertion_has_a_timestamp(tmp_path: Path) -> None:
    run = Run(tmp_path)
    run.log(4, "n3", line("always").strip())
    assert (run.violation("assertions").time_ns, run.violation("assertions").agents) == (4 * 10**9, ("n3",))


def test_unreadable_assertion_does_not_pass(tmp_path: Path) -> None:
    run = Run(tmp_path)
    write(run, '{"antithesis_assert": {"assert_type": "always", "condition": "no"}}\n')
    assert run.check("assertions").verdict is Verdict.INCONCLUSIVE


@pytest.mark.parametrize(
    ("kind", "target", "error", "rules"),
    [
        ("reachability", "n2", "write 3.blk: input/output error", []),
        ("reachability", "n1", "write 3.blk: input/output error", ["assertion/unreachable"]),
        ("reachability", "n2", "lost commits", ["assertion/unreachable"]),
        ("always", "n2", "write 3.blk: input/output error", ["assertion/always"]),
    ],
)
def test_handler_of_an_injected_disk_error_may_be_reached(tmp_path, kind, target, error, rules):
    run = Run(tmp_path)
    run.fault("io_error", 2, 3, target)
    write(run, line(kind, must_hit=False).replace("null", json.dumps({"err": error})))
    assert run.rules("assertions") == rules
