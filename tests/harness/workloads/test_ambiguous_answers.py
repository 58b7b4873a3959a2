"""An answer that does not say whether the call took effect is an unknown outcome, in every bundled workload."""

import random

import pytest

from harness.workloads.answers import UnreadableAnswer
from harness.workloads.catalogue import WORKLOADS
from harness.workloads.workload import Request

FALSE_HAS_MEANING = {"cas", "transfer", "vcas", "vdelete"}
CALLS = [
    pytest.param(workload, method, id=f"{name}-{method}")
    for name, workload in WORKLOADS.items()
    for method in workload.needs
]


@pytest.mark.parametrize(("workload", "method"), CALLS)
def test_false_is_accepted_only_where_it_has_a_meaning(workload, method):
    def convert():
        return workload(random.random).convert(Request(method, "key", ([["w", "key", 1]],)), False)

    has_expired = workload.model == "lease" and method != "acquire"
    if method in FALSE_HAS_MEANING or has_expired:
        assert convert() is False
    else:
        with pytest.raises(UnreadableAnswer, match=r"client|answer"):
            convert()


def test_cas_that_returns_nothing_may_have_swapped():
    with pytest.raises(UnreadableAnswer, match="the client returned None"):
        WORKLOADS["register"](random.random).convert(Request("cas", "key", (1, 2)), None)
