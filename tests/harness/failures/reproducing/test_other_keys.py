"""A bug that needs two keys: after a restart, an id is issued again, and overwrites the row of the failing key."""

from collections.abc import Iterable
from dataclasses import replace
from types import SimpleNamespace
from typing import Any, cast

from harness.programs.servers.specifications.scripting.draft import Draft
from harness.programs.servers.specifications.scripting.guesses import first_drafts
from harness.programs.servers.specifications.scripting.origins import find_origins
from harness.programs.servers.specifications.scripting.reducer import CallReducer
from harness.programs.servers.specifications.scripting.shared_ids import sharing_ids
from harness.programs.servers.specifications.scripting.steps import MAX_STEPS, steps_in
from harness.programs.servers.specifications.scripting.transcript import RecordedCall, Transcript
from nemesis.plan import Plan
from tests.harness.failures.reproducing.test_drafts import ANN, BUYERS, CONCERT, QUERIES, recorded, whole_draft


def purchase(number: int, ticket: Any, start_ms: int, end_ms: int = 0) -> RecordedCall:
    key = f"other{number}"
    call = recorded("buy", concert=key, buyer=f"v{number}", result=ticket, start_ms=start_ms, end_ms=end_ms or start_ms)
    return replace(call, key=key)


BYSTANDERS = [purchase(number, ticket=100 + number, start_ms=9000 + number) for number in range(64)]
OVERWRITING = purchase(99, ticket=ANN.result, start_ms=9500)
CALLS = (ANN, *BYSTANDERS, OVERWRITING, BUYERS)


def draft_of(calls: tuple[RecordedCall, ...]) -> Draft:
    draft = whole_draft()
    source = replace(draft.source, calls=calls, origins=find_origins(CONCERT, QUERIES, calls))
    return replace(draft, source=source, calls=calls)


def lines_of(calls: tuple[RecordedCall, ...]) -> tuple[str, ...]:
    violation = SimpleNamespace(operations=[{"process": BUYERS.process, "seq": 1}], details={}, anomaly="lost")
    return steps_in(whole_draft().source.run, Transcript(calls, cast(Any, violation))).lines


class NeedsKey:
    """Stands for the shrinker's best plan. A plan fails if it has a call of this key."""

    def __init__(self, key: str, plan: Plan) -> None:
        self.key = key
        self.plan = plan
        self.replays = 0

    def take_first(self, plans: Iterable[Plan]) -> int | None:
        for position, plan in enumerate(plans):
            self.replays += 1
            if any(call.arguments["concert"] == self.key for call in plan.calls):
                self.plan = plan
                return position
        return None


def test_shared_id_relates_keys_but_a_common_amount_does_not() -> None:
    assert sharing_ids(CALLS, {"k1"}) == [OVERWRITING]
    amounts = [purchase(number, ticket=ANN.result + number % 2, start_ms=number) for number in range(9)]
    assert sharing_ids([ANN, *amounts], {"k1"}) == []


def test_key_with_a_shared_id_is_guessed_before_all_keys() -> None:
    first = next(draft for draft in first_drafts(draft_of(CALLS)) if OVERWRITING in draft.calls)
    assert first.calls == (ANN, OVERWRITING, BUYERS)


def test_needed_key_is_found_by_halving() -> None:
    draft = draft_of((ANN, *BYSTANDERS, BUYERS))
    best = NeedsKey("other37", draft.plan)
    reducer = CallReducer(cast(Any, SimpleNamespace(best=best)))
    reducer._draft = draft
    reducer._remove_other_keys()
    assert [call.arguments["concert"] for call in best.plan.calls] == ["k1", "other37", "k1"]
    assert best.replays <= 13


def test_long_script_shows_the_failing_key_and_the_faults_and_counts_the_rest() -> None:
    counted, bought, fault, overwritten, read = lines_of(CALLS)
    assert counted.endswith("64 calls on other keys")
    assert bought.startswith(" 1.")
    assert "lost power" in fault
    assert "other99" in overwritten
    assert read.startswith("68.")


def test_long_script_of_one_key_keeps_its_fault() -> None:
    counted, *shown = lines_of(tuple(replace(call, key="k1") for call in CALLS))
    assert counted.endswith("28 steps")
    assert len(shown) == MAX_STEPS
    assert "lost power" in shown[0]


def test_overlapping_steps_are_printed_as_ranges() -> None:
    ends_ms = [30_000, 2, 30_000, 30_000, 30_000]
    slow = [purchase(number, number, start_ms=number, end_ms=end_ms) for number, end_ms in enumerate(ends_ms, start=1)]
    assert "(during steps 1 and 3–5)" in lines_of((*slow, BUYERS))[-1]
