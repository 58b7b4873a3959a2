"""MultiOps of any shape, checked by the client history alone."""

from dataclasses import replace
from typing import Any

from harness.paxos.mutation.trial import client_view
from nemesis.plan import SECOND, Plan, Workload
from paxos_impl.parts import CORRECT
from paxos_impl.state.kv import KeyValueStore


class EmptyIsNothing(KeyValueStore):
    def test_holds(self, test: str, found: Any, operand: Any) -> bool:
        return super().test_holds(test, found or None, operand)


def test_history_check_finds_a_wrong_guard_and_accepts_a_correct_one() -> None:
    plan = Plan(duration_ns=SECOND, settle_ns=SECOND, workload=Workload(mix={"guarded": 1.0}, settle_rate=0.1))
    assert client_view(plan, CORRECT) == ""
    assert client_view(plan, replace(CORRECT, store=EmptyIsNothing)).startswith("linearizability/")
