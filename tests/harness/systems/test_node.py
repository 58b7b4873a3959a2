"""Nodes as system files compare them."""

from pathlib import Path

from msgspec.structs import replace

from harness.systems.system import Node


def test_restarted_node_is_not_among_its_own_peers():
    nodes = [Node(f"n{number + 1}", number, f"10.0.0.{number + 1}", Path("data")) for number in range(2)]
    restarted = replace(nodes[0], incarnation=2)
    assert [one.name for one in nodes if one == restarted] == ["n1"]
    assert [one.name for one in nodes if one != restarted] == ["n2"]
