"""Targets are resolved from what is known of the cluster at that moment."""

import pytest

from nemesis.backend_interface import AgentView
from nemesis.draws import stream
from nemesis.plan import Cluster, members
from nemesis.targets import majority_size, minority_size, resolve

CLASSIC = Cluster(deployment="classic", proposers=2, acceptors=5, learners=2)


def views(cluster: Cluster, down: tuple[str, ...] = ()) -> list[AgentView]:
    return [AgentView(number, name, role, name not in down) for number, (name, role) in enumerate(members(cluster))]


def names(
    target: str,
    cluster: Cluster,
    seed: int = 0,
    down: tuple[str, ...] = (),
    leader: int | None = None,
    it: int | None = None,
) -> list[str]:
    agents = views(cluster, down)
    return [agents[one].name for one in resolve(target, agents, leader=leader, it=it, draw=stream(str(seed)))]


def test_minority_and_majority_sizes_add_up_to_the_cluster_size() -> None:
    assert [(minority_size(n), majority_size(n)) for n in (1, 2, 3, 4, 5)] == [
        (0, 1),
        (0, 2),
        (1, 2),
        (1, 3),
        (2, 3),
    ]


@pytest.mark.parametrize(("target", "count"), [("minority", 2), ("majority", 3)])
def test_minorities_and_majorities_are_counted_over_voters(target: str, count: int) -> None:
    for seed in range(20):
        found = names(target, CLASSIC, seed)
        assert len(found) == count
        assert all(name.startswith("a") for name in found)


def test_random_target_can_be_any_node() -> None:
    assert {names("one", CLASSIC, seed)[0] for seed in range(200)} == {name for name, _ in members(CLASSIC)}


def test_random_targets_skip_dead_nodes_but_named_targets_do_not() -> None:
    down = ("r0", "r1")
    assert all(names("one", Cluster(), seed, down) == ["r2"] for seed in range(20))
    assert names("agent:r0,r2", Cluster(), down=down) == ["r0", "r2"]
    assert names("all", Cluster(), down=down) == ["r0", "r1", "r2"]


def test_random_target_picks_a_dead_node_if_all_are_down() -> None:
    assert names("one", Cluster(), down=("r0", "r1", "r2"))


def test_leader_target_falls_back_to_a_possible_leader() -> None:
    assert names("leader", CLASSIC, leader=1) == ["p1"]
    assert {names("leader", CLASSIC, seed)[0] for seed in range(50)} == {"p0", "p1"}


def test_others_target_excludes_the_leader_or_the_triggering_node() -> None:
    assert names("others", Cluster(), leader=1) == ["r0", "r2"]
    assert names("others", Cluster(), leader=1, it=2) == ["r0", "r1"]
    assert len(names("others", Cluster())) == 2


def test_target_named_it_selects_no_node_without_a_trigger() -> None:
    assert names("it", Cluster(), it=2) == ["r2"]
    assert names("it", Cluster()) == []


def test_role_target_matches_replicas_when_roles_are_co_located() -> None:
    assert names("role:acceptor", Cluster())[0].startswith("r")
    assert names("role:acceptor", CLASSIC)[0].startswith("a")
    assert names("role:replica", CLASSIC) == []


def test_an_unknown_target_is_refused() -> None:
    with pytest.raises(ValueError, match="somebody"):
        names("somebody", Cluster())


def test_follower_is_any_one_node_but_the_leader() -> None:
    chosen = {tuple(names("follower", Cluster(nodes=3), seed, leader=1)) for seed in range(20)}
    assert chosen == {("r0",), ("r2",)}
