"""MultiOps of any shape, judged by the history alone."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from harness.paxos.mutation.trial import client_view
from nemesis.plan import SECOND, Plan, Workload
from paxos_impl.kv import KeyValueStore
from paxos_impl.parts import CORRECT


class EmptyIsNothing(KeyValueStore):
    def test_holds(self, test: str, found: Any, operand: Any) -> bool:
        return super().test_holds(test, found or None, operand)


def test_clients_see_a_wrong_guard_and_nothing_wrong_in_a_right_one() -> None:
    plan = Plan(duration_ns=SECOND, settle_ns=SECOND, workload=Workload(mix={"guarded": 1.0}))
    assert client_view(plan, CORRECT) == ""
    assert client_view(plan, replace(CORRECT, store=EmptyIsNothing)).startswith("linearizability/")
