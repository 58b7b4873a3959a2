"""The link observer, with proxies and faults that work, and with some that only say so."""

import heapq
from itertools import combinations

import pytest

from harness.backends.observers.links import ObservedLinks
from nemesis.backend_interface import LinkRule
from nemesis.faults import KINDS, Fault, fault_params
from nemesis.faults.evidence import CONTRADICTED
from nemesis.plan import MILLISECOND

LINK = (0, 1)
ON_LINKS = [kind.name for kind in KINDS.values() if kind.device == "link"]


def contradicted(kinds, carry_out=lambda fate: fate, messages=200, late_ns=0):
    """Send messages through a proxy with these faults. Returns the kinds that the observer has contradicted."""
    queue = []
    links = ObservedLinks(1, lambda: len(queue))
    links.add([LinkRule(index, kind, *LINK, fault_params(Fault(kind)), kind) for index, kind in enumerate(kinds)])
    for now_ns in range(0, messages * MILLISECOND, MILLISECOND):
        fate = links.fate(*LINK, now_ns)
        if fate and links.resets_connection(*LINK):
            continue
        for extra_ns in carry_out(fate):
            heapq.heappush(queue, now_ns + extra_ns + late_ns)
        while queue and queue[0] <= now_ns:
            heapq.heappop(queue)
            links.on_departure(LINK, now_ns)
    return [kind for index, kind in enumerate(kinds) if CONTRADICTED in links.remove(index)]


@pytest.mark.parametrize("late_ns", [0, 70 * MILLISECOND])
@pytest.mark.parametrize("messages", [0, 1, 200])
def test_working_faults_are_never_contradicted(messages, late_ns):
    for kinds in combinations([*ON_LINKS, "client_reset"], 2):
        assert contradicted(kinds, messages=messages, late_ns=late_ns) == []


@pytest.mark.parametrize("kind", ON_LINKS)
def test_proxy_that_ignores_a_fault_is_noticed(kind):
    assert contradicted([kind], carry_out=lambda fate: [0]) == [kind]


@pytest.mark.parametrize("kind", ON_LINKS)
def test_fault_that_only_counts_is_noticed_among_working_ones(kind, monkeypatch):
    def only_count(rule, copies, now_ns):
        rule.count_effect()
        return copies

    monkeypatch.setattr(KINDS[kind].on_messages, "apply", only_count)
    others = [other for other in ON_LINKS if other not in (kind, "partition")]
    assert contradicted([kind, *others]) == [kind]


def test_fault_may_spare_a_few_messages_by_chance_but_not_many(monkeypatch):
    monkeypatch.setattr(KINDS["drop"].on_messages, "apply", lambda rule, copies, now_ns: copies)
    assert contradicted(["drop"], messages=20) == []
    assert contradicted(["drop"], messages=200) == ["drop"]


@pytest.mark.parametrize(
    ("kind", "copies", "is_as_promised"),
    [
        ("partition", [], True),
        ("partition", [10], False),
        ("duplicate", [10, 20, 10], True),
        ("duplicate", [15, 25], False),
        ("delay", [15, 25], True),
        ("delay", [14, 25], False),
        ("delay", [], False),
        ("reorder", [5, 20], True),
        ("reorder", [10, 20], False),
    ],
)
def test_fault_must_have_the_effect_of_its_own_kind(kind, copies, is_as_promised, monkeypatch):
    """It gets two copies of a message, which are already 10 and 20 ns late."""

    def change(rule, _copies, now_ns):
        rule.count_effect()
        return copies

    monkeypatch.setattr(KINDS[kind].on_messages, "apply", change)
    links = ObservedLinks(1, queued=lambda: 0)
    links.add([LinkRule(0, kind, *LINK, fault_params(Fault(kind)) | {"delay_ns": 5}, kind)])
    (rule,) = links.by_link[LINK]
    rule.apply([10, 20], 0)
    assert (CONTRADICTED not in links.remove(0)) == is_as_promised
    assert links.remove(0) == {}


def test_messages_on_healthy_links_are_not_expected_in_the_queue():
    links = ObservedLinks(1, queued=lambda: 0)
    links.add([LinkRule(0, "partition", *LINK, fault_params(Fault("partition")))])
    links.fate(*reversed(LINK), 0)
    assert CONTRADICTED not in links.remove(0)


def test_observer_lets_a_fault_reset_a_connection():
    links = ObservedLinks(1, queued=lambda: 0)
    links.add([LinkRule(0, "client_reset", *LINK, fault_params(Fault("client_reset", params={"probability": 1.0})))])
    links.fate(*LINK, 0)
    assert links.resets_connection(*LINK)
