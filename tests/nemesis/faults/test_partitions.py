"""A link fault stops the messages that its parameters name, and its evidence says what it has done."""

import re
from collections import Counter
from itertools import combinations, permutations, product
from types import SimpleNamespace

import pytest

from nemesis.backend_interface import AgentView, LinkRule
from nemesis.draws import stream
from nemesis.faults import KINDS, Fault, fault_params
from nemesis.faults.active_links import LOST, UNTOUCHED, Links, evidence_of
from nemesis.faults.evidence import took_effect
from nemesis.faults.messages import CLIENTS, NOBODY_TALKS, PEER_PROCESSES, Tally, touched
from nemesis.faults.partition import CUT_LINKS, Cut, holes, partition
from nemesis.targets.agents import AGENTS, Agent
from nemesis.triggers.printed_steps import PROCESSES
from tests.nemesis.faults.plain_backend import NAMES, NODES, Injector, PlainBackend, has_taken_effect, steps_of

SUBSETS = [list(targets) for size in range(len(NODES) + 1) for targets in combinations(NODES, size)]
ALL_LINKS = list(product((CLIENTS, *NODES), repeat=2))
SHAPES = KINDS["partition"].params["shape"].choices


def affected(backend):
    """Send a message on each link."""
    return {link for link in ALL_LINKS if backend.links.fate(*link, 0) != UNTOUCHED}


def rule(kind, index=0, link=(0, 1), **params):
    return LinkRule(index, kind, *link, fault_params(Fault(kind)) | params, f"key {index}")


@pytest.mark.parametrize("with_clients", [False, True])
@pytest.mark.parametrize(("shape", "direction"), [("isolate", "deaf"), ("one_way", "deaf"), ("one_way", "mute")])
def test_targets_are_cut_off_as_a_group_or_else_each_alone(shape, direction, with_clients):
    for targets in SUBSETS[1:]:
        injector = Injector(PlainBackend(), with_clients)
        active = injector.begin("partition", targets, shape=shape, direction=direction)
        groups = [[node] for node in NODES] if len(targets) == len(NODES) else [targets]
        ends = [CLIENTS, *NODES] if with_clients else NODES
        outward = {(near, far) for group in groups for near in group for far in ends if far not in group}
        inward = {(far, near) for near, far in outward}
        one_way = inward if direction == "deaf" else outward
        expected = outward | inward if shape == "isolate" else one_way
        assert affected(injector.backend) == expected
        shown = groups if shape == "isolate" else [targets]
        assert active.evidence == {"links": len(expected), "groups": [[NAMES[node] for node in one] for one in shown]}
        assert steps_of(active).disables(active, injector.nodes) == targets
        assert injector.end(active)["dropped"] == len(expected)
        assert has_taken_effect(active)
        assert not affected(injector.backend)


@pytest.mark.parametrize("shape", ["halves", "majority", "bridge", "ring", "holes"])
def test_evidence_of_a_random_partition_names_the_cut_links(shape):
    injector = Injector(PlainBackend())
    for _ in range(20):
        active = injector.begin("partition", [], shape=shape)
        cut = [(NAMES[source], NAMES[target]) for source, target in sorted(affected(injector.backend))]
        if shape in ("ring", "holes"):
            listed = active.evidence[CUT_LINKS]
            assert [(source, target) for source in listed for target in listed[source]] == cut
        else:
            assert CUT_LINKS not in active.evidence
            together = {pair for group in active.evidence["groups"] for pair in permutations(group, 2)}
            assert set(cut) == set(permutations(NAMES, 2)) - together
        assert ("groups" in active.evidence) == (shape != "holes")
        injector.end(active)
        assert has_taken_effect(active) == bool(cut)


def cluster(voters, others=0):
    """In descending order, on which no result may depend."""
    roles = ["acceptor"] * voters + ["learner"] * others
    return [AgentView(node, f"n{node}", role, up=True) for node, role in enumerate(roles)][::-1]


def split(shape, agents, seed, leader=None):
    return partition(shape, "deaf", agents, [], leader=leader, draw=stream(str(seed)), clients=False)


@pytest.mark.parametrize(
    ("shape", "voters", "sizes"),
    [
        ("halves", 1, {(1,)}),
        ("halves", 4, {(2, 2)}),
        ("halves", 5, {(2, 3), (3, 2)}),
        ("majority", 2, {(1, 1)}),
        ("majority", 4, {(1, 3)}),
        ("majority", 5, {(1, 4), (2, 3)}),
        ("bridge", 5, {(3, 3)}),
        ("bridge", 4, {(2, 3), (3, 2)}),
        ("halves", 0, {()}),
    ],
)
def test_every_size_that_fits_the_shape_occurs(shape, voters, sizes):
    assert {tuple(map(len, split(shape, cluster(voters), seed)[1])) for seed in range(30)} == sizes


@pytest.mark.parametrize("voters", range(3, 8))
def test_ring_lets_each_voter_hear_the_nearest_majority(voters):
    links, _ = split("ring", cluster(voters), seed=0)
    heard = {node: frozenset(one for one in range(voters) if (one, node) not in links) for node in range(voters)}
    assert {len(senders) for senders in heard.values()} == {voters // 2 + 1}
    assert len(set(heard.values())) == voters
    one_way = [(source, target) for source, target in links if (target, source) not in links]
    assert len(one_way) == (0 if voters // 2 % 2 == 0 else voters)


@pytest.mark.parametrize("shape", ["halves", "majority", "bridge", "ring"])
@pytest.mark.parametrize("leader", [0, 3], ids=["a voter leads", "another node leads"])
def test_random_partition_ignores_the_order_of_nodes_and_only_a_bridge_heeds_the_leader(shape, leader):
    agents = cluster(voters=3, others=2)
    in_both_groups = Counter()
    for seed in range(30):
        links, groups = split(shape, agents, seed, leader)
        assert (links, groups) == split(shape, agents[::-1], seed, leader)
        assert {node for group in groups for node in group} == set(range(5))
        assert groups == list(map(sorted, groups))
        assert holes(agents, 0.5, stream(str(seed))) == holes(agents[::-1], 0.5, stream(str(seed)))
        if shape == "bridge":
            in_both_groups.update(set(groups[0]) & set(groups[1]))
        else:
            assert (links, groups) == split(shape, agents, seed)
    assert set(in_both_groups) == (set(range(5)) - {leader} if shape == "bridge" else set())


@pytest.mark.parametrize(("voters", "others"), [(1, 1), (0, 2)])
def test_too_few_voters_cannot_be_split(voters, others):
    links, _ = split("bridge", cluster(voters, others), seed=0, leader=1)
    assert links == []


def test_only_the_shapes_with_a_target_heed_it():
    for shape in SHAPES:
        params = fault_params(Fault("partition", params={"shape": shape}))
        first, second = (
            Cut.links(params, cluster(3), [target], leader=None, draw=stream("key"), clients=False) for target in (0, 1)
        )
        assert Cut.whole_cluster(params) == (first == second), shape
    assert not KINDS["delay"].on_messages.whole_cluster({})


@pytest.mark.parametrize("in_flight", ["arrive", "lost", "held"])
@pytest.mark.parametrize(("shape", "direction"), list(product(("isolate", "one_way"), ("deaf", "mute"))))
@pytest.mark.parametrize("inside", ["", "1,2"])
def test_partition_stops_a_message_once_at_its_departure_or_at_its_arrival(in_flight, shape, direction, inside):
    links = Links(seed=1)
    links.add([rule("partition", in_flight=in_flight, shape=shape, direction=direction, **{PROCESSES: inside})])
    (cut,) = links.by_link[0, 1]
    assert cut.holds == (in_flight == "held")
    assert links.fate(0, 1, 0) == (LOST if in_flight == "arrive" else UNTOUCHED)
    pairs = set(permutations((1, 2, 3, 4), 2))
    outward = set(product((1, 2), (3, 4)))
    inward = set(product((3, 4), (1, 2)))
    one_way = inward if direction == "deaf" else outward
    between_processes = one_way if shape == "one_way" else inward | outward
    expected = between_processes if inside else pairs
    assert {pair for pair in pairs if cut.stops(*pair)} == (set() if in_flight == "arrive" else expected)
    assert all((links.rules_on[0, 1].cut_between(*pair) is cut) == cut.stops(*pair) for pair in pairs)


@pytest.mark.parametrize(("is_held", "counter"), [(True, "delayed"), (False, "dropped")])
def test_partition_has_an_effect_once_it_has_stopped_a_message(is_held, counter):
    links = Links(seed=1)
    links.add([rule("partition", in_flight="held", spread_ns=3, window_ns=4)])
    (cut,) = links.by_link[0, 1]
    assert (cut.spread_ns, cut.window_ns) == (3, 4)
    assert not took_effect("partition", NAMES, links.so_far(0))
    links.fate(0, 1, 0)  # this message is counted when it arrives, like one that was sent before the partition
    links.rules_on[0, 1].count_arrival()
    cut.count_stopped(is_held=is_held)
    assert links.so_far(0) == {"links": 1, "messages": 1, "dropped": 0, counter: 1}
    assert took_effect("partition", NAMES, links.remove(0))
    assert links.so_far(0) == {}


def test_partition_between_processes_stays_within_its_nodes():
    injector = Injector(PlainBackend())
    active = injector.begin("partition", [0, 2])
    injector.end(active)
    active.params[PROCESSES] = "7,8"
    assert steps_of(active).inject(active, injector.nodes) == {"links": 2, "process": "7,8"}
    assert affected(injector.backend) == {(0, 0), (2, 2)}


@pytest.mark.parametrize("with_clients", [False, True])
@pytest.mark.parametrize("way", ["in", "out", "both", "within"])
def test_delay_affects_exactly_the_links_of_its_way_and_peer(way, with_clients):
    for targets, peer in product(SUBSETS, ("", "n2", "clients")):
        others = {"": [*NODES, CLIENTS], "n2": [1], "clients": [CLIENTS]}[peer]
        outward = {(near, far) for near in targets for far in others if far != near}
        outward = {link for link in outward if with_clients or peer or CLIENTS not in link}
        inward = {(far, near) for near, far in outward}
        within = {(node, node) for node in targets}
        expected = {"in": inward, "out": outward, "both": inward | outward, "within": within}[way]
        injector = Injector(PlainBackend(), with_clients)
        active = injector.begin("delay", targets, way=way, peer=peer, delay_ns=5, jitter_ns=0)
        assert {link: injector.backend.links.fate(*link, 0) for link in ALL_LINKS} == {
            link: (5,) if link in expected else UNTOUCHED for link in ALL_LINKS
        }
        assert active.evidence.get("peer") == (peer or None)
        assert ("untouched" in active.evidence) == (not expected)
        injector.end(active)
        assert has_taken_effect(active) == bool(expected)


def test_fault_without_a_link_says_whether_its_peer_is_the_cause():
    injector = Injector(PlainBackend())
    own_peer, no_peer, no_target = (
        injector.begin("delay", targets, peer=peer).evidence["untouched"]
        for targets, peer in (([1], "n2"), ([1], "n9"), ([], "n2"))
    )
    assert "n2" in own_peer
    assert "n2" in no_peer
    assert own_peer != no_peer
    assert no_target == Links(seed=1).add([])["untouched"]
    assert touched(cluster(1), [0], way="both", peer="", clients=False) == []


def test_link_keeps_its_other_faults_in_whatever_order_they_end():
    for order in permutations(range(3)):
        links = Links(seed=1)
        links.add([rule("delay", index, delay_ns=2**index, jitter_ns=0) for index in range(3)])
        for ended, index in enumerate(order, 1):
            links.remove(index)
            assert links.fate(0, 1, 0) == (sum(2**other for other in order[ended:]),)


def test_one_fault_can_reset_a_connection_although_another_only_delays_it():
    links = Links(seed=1)
    links.add([rule("delay", 0), rule("client_reset", 1, probability=1.0)])
    links.fate(0, 1, 0)
    assert links.resets_connection(0, 1)


def test_random_stream_goes_on_for_a_caller_that_has_kept_it():
    links = Links(seed=1)
    links.add([rule("delay")])
    draw = links.by_link[0, 1][0].draw
    assert len({draw() for _ in range(5)}) == 5


def test_delays_add_up_until_their_limit_and_pipes_lose_nothing():
    pipe = (0, 0)
    links = Links(seed=1)
    links.add(
        [rule("delay", 0, pipe, delay_ns=5, jitter_ns=0), rule("delay", 1, pipe, delay_ns=7, jitter_ns=0, limit=2)]
    )
    links.add([rule("drop", 2, pipe, probability=1.0)])
    assert [links.lateness_ns(0, 0) for _ in range(3)] == [12, 12, 5]
    assert links.lateness_ns(1, 0) == 0
    assert links.remove(1) == {"links": 1, "messages": 3, "delayed": 2}
    assert not links.resets_connection(*pipe)


@pytest.mark.parametrize("peers", ["", "3"])
@pytest.mark.parametrize("way", ["in", "out", "within"])
def test_delay_of_some_processes_affects_only_their_pipes_to_and_from_its_peers(way, peers):
    links = Links(seed=1)
    processes = {PROCESSES: "1,2", PEER_PROCESSES: peers}
    links.add([rule("delay", 0, (0, 0), delay_ns=5, jitter_ns=0, way=way, **processes)])
    pids = (1, 2, 3, 4)
    outward = {(near, far) for near, far in product((1, 2), (3,) if peers else pids) if near != far}
    inward = {(far, near) for near, far in outward}
    expected = {"in": inward, "out": outward, "within": inward | outward}[way]
    pairs = product(pids, repeat=2)
    assert {(sender, receiver) for sender, receiver in pairs if links.lateness_ns(0, 0, sender, [receiver])} == expected


def test_delay_of_some_processes_affects_a_queue_with_one_such_reader_and_no_socket():
    injector = Injector(PlainBackend())
    active = injector.begin("delay", [0], delay_ns=5, jitter_ns=0, way="in")
    injector.end(active)
    active.params[PROCESSES] = "7"
    steps_of(active).inject(active, injector.nodes)
    assert injector.backend.links.lateness_ns(0, 0, sender_pid=1, receiver_pids=[7, 8]) == 5
    assert not affected(injector.backend)


def test_message_is_not_counted_again_when_it_arrives():
    links = Links(seed=1)
    links.add([rule("delay")])
    links.fate(0, 1, 0)
    links.rules_on[0, 1].count_arrival()
    assert links.so_far(0)["messages"] == 1


@pytest.mark.parametrize(("processes", "named"), [("7,9", [{"name": "west", "pid": 7}]), ("9", None), ("", None)])
def test_evidence_names_the_agents_among_the_processes_of_a_link_fault(processes, named):
    injector = Injector(PlainBackend())
    active = injector.begin("delay", [0], way="within")
    injector.end(active)
    injector.nodes.agents = SimpleNamespace(running=lambda: [Agent(7, ("west",)), Agent(8, ("east",))])
    active.params[PROCESSES] = processes
    assert steps_of(active).inject(active, injector.nodes).get(AGENTS) == named


def test_link_fault_has_an_effect_only_if_it_has_changed_a_message_or_nobody_talks():
    assert not took_effect("delay", NAMES, {"messages": 9, "delayed": 0, "duplicated": 3})
    for evidence in ({"delayed": 1}, {"dropped": 1}, {NOBODY_TALKS: True}):
        assert took_effect("delay", NAMES, evidence)


def test_fault_without_an_effect_names_the_faults_that_took_its_messages():
    reasons = set()
    for seen, dropped_earlier in product((0, 55), ({}, {7: 20}, {8: 20, 7: 13})):
        tally = Tally()
        tally.seen = seen
        tally.dropped_earlier = dropped_earlier
        evidence = evidence_of("drop", tally)
        assert evidence.get("taken_by", []) == sorted(dropped_earlier)
        assert evidence.get("taken_first", 0) == sum(dropped_earlier.values())
        assert all(str(number) in evidence["untouched"] for number in filter(None, (seen, *dropped_earlier)))
        assert bool(re.search(r"\d", evidence["untouched"].replace("55", ""))) == bool(dropped_earlier)
        reasons.add(evidence["untouched"])
    assert len(reasons) == 6


@pytest.mark.parametrize(
    ("kind", "params", "expected"),
    [
        ("delay", {"peer": "n2", "way": "in", "delay_ns": 9}, {"delay_ns": 9}),
        ("delay", {"way": "within"}, {"way": "within"}),
        ("drop", {"probability": 0.1}, {"probability": 0.5}),
        ("drop", {"probability": 0.9}, {"probability": 0.9}),
    ],
)
def test_retry_of_a_link_fault_reaches_more_messages_of_the_same_sort(kind, params, expected):
    fault = Fault(kind, params=params)
    retry = KINDS[kind].steps.more_effective(fault, fault_params(fault), heartbeat_ns=1)
    assert (retry.target, retry.params) == ("all", expected)
