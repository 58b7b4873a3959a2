"""The order of the record: causes come before their effects, or the record cannot be used."""

from collections.abc import Callable

import msgspec
import pytest

from harness.paxos.checkers import durability
from harness.paxos.checkers.completeness import check
from harness.record.results import Verdict
from tests.harness.checkers.conftest import RunBuilder


def test_consistent_record_is_complete(good: RunBuilder) -> None:
    assert check(good.case()).verdict is Verdict.PASS


@pytest.mark.parametrize("early_ns", [0, 1])
def test_a_vote_before_its_proposal_shows_that_the_clocks_disagree(
    good: RunBuilder, replace_row: Callable[..., None], early_ns: int
) -> None:
    proposed = next(row for row in good.trace["r0", 0] if row.kind == "propose" and row.slot == 2)
    replace_row(good.trace["r1", 0], "accepted", 2, time_ns=proposed.time_ns - early_ns)
    result = check(good.case())
    assert result.verdict is (Verdict.INCONCLUSIVE if early_ns else Verdict.PASS)
    assert ("r1 voted in slot 2 1 ns before r0 proposed there" in result.summary) is bool(early_ns)


def test_command_chosen_before_its_request_shows_that_clocks_disagree(good: RunBuilder) -> None:
    chosen = min(row.time_ns for rows in good.decided.values() for row in rows if row.kind == "chosen")
    first = good.history[0]
    assert first.type == "invoke"
    good.history[0] = msgspec.structs.replace(first, time_ns=chosen + 5)
    result = check(good.case())
    assert result.verdict is Verdict.INCONCLUSIVE
    assert "5 ns before" in result.summary


def test_reused_ballot_is_not_blamed_on_clocks(good: RunBuilder, replace_row: Callable[..., None]) -> None:
    """Judged elsewhere: the vote follows the first of both proposals."""
    late = next(row for row in good.trace["r0", 0] if row.kind == "propose" and row.slot == 4)
    replace_row(good.trace["r0", 0], "propose", 4, slot=2)
    assert late.time_ns > next(row.time_ns for row in good.trace["r1", 0] if row.kind == "accepted" and row.slot == 2)
    assert check(good.case()).verdict is Verdict.PASS


def test_run_whose_harness_was_killed_is_inconclusive_instead_of_failing(builder: RunBuilder) -> None:
    """One learner had applied the write and the client its answer; the others were killed before they learned of it."""
    command = builder.invoke(1, "write", "k", "a")
    builder.choose(command, by=("r0",))
    builder.complete(command)
    killed = builder.case()
    assert durability.check(killed).verdict is Verdict.INCONCLUSIVE
    assert check(killed).verdict is Verdict.INCONCLUSIVE
    assert "harness was killed" in check(killed).summary
    builder.directory = builder.directory.with_name("ended")
    builder.end()
    assert durability.check(builder.case()).verdict is Verdict.FAIL
