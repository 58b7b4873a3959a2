"""From the calls of a failed run to the script that repeats some of them."""

from dataclasses import replace
from typing import Any

from msgspec import structs

from harness.examples.tickets import Concert
from harness.failures.reproducing.runner import Attempt, Begun
from harness.failures.reproducing.shrinking.excerpt import FailedRun
from harness.programs.servers.specifications.description import describe
from harness.programs.servers.specifications.scripted import mismatches, request_of
from harness.programs.servers.specifications.scripting.draft import Aim, Draft, Overlaps, Source
from harness.programs.servers.specifications.scripting.guesses import local_drafts
from harness.programs.servers.specifications.scripting.origins import find_origins
from harness.programs.servers.specifications.scripting.transcript import RecordedCall
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, SECOND, Cluster, Plan, SystemUsed, validate
from nemesis.plan.client_script import Call

CONCERT = describe(Concert)
QUERIES = frozenset({"buyers"})


def recorded(operation: str, *, start_ms: int, end_ms: int, result: Any = None, **arguments: Any) -> RecordedCall:
    times_ns = (start_ms * MILLISECOND, end_ms * MILLISECOND)
    return RecordedCall(
        (start_ms, 1), operation, {"concert": "k1", **arguments}, "k1", 0, *times_ns, "ok", result, "", False
    )


ANN = recorded("buy", buyer="ann", result=41, start_ms=5000, end_ms=5010)
BOB = recorded("buy", buyer="bob", result=42, start_ms=5004, end_ms=5020)
REFUND = recorded("refund", ticket=42, start_ms=7000, end_ms=7010)
BUYERS = recorded("buyers", result=["ann", "bob"], start_ms=20_000, end_ms=20_001)
POWER_CUT = Fault("power", "it", trigger="17th file:write journal", from_ns=SECOND, duration_ns=SECOND)


def whole_draft() -> Draft:
    """The power cut interrupts the refund."""
    system = SystemUsed("tickets.py")
    plan = Plan(system=system, cluster=Cluster("system", 1), faults=(POWER_CUT,), duration_ns=30 * SECOND)
    begun = Begun(7005 * MILLISECOND, ("n1",), "", end_ns=8005 * MILLISECOND)
    run = FailedRun(plan, Attempt("rule", "", time_ns=BUYERS.end_ns, begun={0: begun}, final_cut_ns=None))
    calls = (ANN, BOB, REFUND, BUYERS)
    return Draft(Source(run, calls, (BUYERS,), find_origins(CONCERT, QUERIES, calls), QUERIES), plan, calls, (0,))


def test_id_comes_from_the_new_result_of_the_call_that_returned_it() -> None:
    plan = whole_draft().without([ANN]).plan
    validate(plan)
    buy, refund, _ = plan.calls
    request = request_of(CONCERT, refund, results={buy.name: 1})
    assert request is not None
    assert (request.key, request.value) == ("k1", {"concert": "k1", "ticket": 1})


def test_call_is_skipped_if_its_id_was_not_returned() -> None:
    buy, refund, _ = whole_draft().without([ANN]).plan.calls
    assert request_of(CONCERT, refund, results={}) is None
    assert request_of(CONCERT, refund, results={buy.name: {"<raised>": "SoldOut"}}) is None


def test_call_and_the_source_of_its_id_stay_together() -> None:
    assert whole_draft().without([BOB]).calls == (ANN, BUYERS)
    assert whole_draft().with_calls([REFUND]).calls == (BOB, REFUND)


def test_fault_belongs_to_the_calls_that_it_overlaps() -> None:
    assert whole_draft().faults_during([REFUND]) == (0,)
    assert whole_draft().faults_during([ANN, BUYERS]) == ()


def test_run_with_many_faults_is_first_tried_with_those_that_hit_a_cited_change() -> None:
    draft = whole_draft()
    run = draft.source.run
    during_read = Begun(BUYERS.start_ns, ("n1",), "", end_ns=BUYERS.end_ns)
    plan = structs.replace(run.plan, faults=(POWER_CUT, Fault("pause", "agent:n1", at_ns=BUYERS.start_ns)))
    run = FailedRun(plan, structs.replace(run.attempt, begun={**run.begun, 1: during_read}))
    source = replace(draft.source, run=run, proof=(REFUND, BUYERS))
    guesses = list(local_drafts(Draft(source, plan, draft.calls, (0, 1))))
    assert {guess.faults for guess in guesses} == {(0,)}
    assert guesses[0].calls == (BOB, REFUND, BUYERS)


def test_one_client_makes_all_calls_unless_they_must_overlap() -> None:
    assert {call.client for call in whole_draft().plan.calls} == {1}
    ann, bob, refund, _ = replace(whole_draft(), overlaps=Overlaps.TOGETHER).plan.calls
    assert (bob.at_ns, bob.client, bob.overlaps) == (ann.at_ns, 2, True)
    assert (refund.client, refund.overlaps) == (1, False)
    ann, bob, *_ = replace(whole_draft(), overlaps=Overlaps.RECORDED).plan.calls
    assert bob.at_ns - ann.at_ns == 4 * MILLISECOND


def test_trigger_is_armed_just_before_the_call_that_fired_it() -> None:
    plan = whole_draft().plan
    _, bob, refund, buyers = plan.calls
    (fault,) = plan.faults
    assert (fault.trigger, fault.target) == ("file:write journal", "agent:n1")
    assert fault.from_ns is not None
    assert bob.at_ns + 50 * MILLISECOND < fault.from_ns < refund.at_ns
    assert refund.at_ns + fault.duration_ns < buyers.at_ns < 6 * SECOND
    assert buyers.reconnect


def test_fault_keeps_its_place_without_the_call_that_fired_it() -> None:
    plan = whole_draft().without([REFUND]).plan
    _, bob, buyers = plan.calls
    (fault,) = plan.faults
    assert fault.trigger is None
    assert fault.at_ns is not None
    assert bob.at_ns < fault.at_ns < buyers.at_ns - fault.duration_ns


def test_any_call_can_fire_a_trigger_that_is_armed_from_the_start() -> None:
    (fault,) = replace(whole_draft().without([REFUND]), aim=Aim.FIRST).plan.faults
    assert (fault.trigger, fault.from_ns) == ("file:write journal", 0)


def test_calls_that_do_not_fit_the_specification_are_named() -> None:
    calls = [Call("buyers", {"concert": "k1"}), Call("by"), Call("buy", {"concert": "k1"})]
    calls.append(Call("buyers", {"concert": {"<uuid>": "no"}}))
    places = [problem.partition(":")[0] for problem in mismatches(CONCERT, calls)]
    assert places == ["calls[1].operation", "calls[2].arguments", "calls[3].arguments.concert"]
