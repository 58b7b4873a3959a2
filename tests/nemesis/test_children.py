"""Selecting the children of a node's program, in plans and in the search."""

import pytest

from nemesis.children import Child, matching, selector_problem
from nemesis.draws import stream
from nemesis.faults import Fault
from nemesis.storm.children import aim_at_child
from nemesis.storm.knowledge import Knowledge

CHILDREN = [
    Child(10, "postgres", "postgres: checkpointer"),
    Child(11, "worker-1", "python server.py"),
    Child(12, "worker-10", "python server.py"),
    Child(13, "7z", "7z a backup"),
]


@pytest.mark.parametrize(
    ("process", "pids"),
    [
        ("child:any", [10, 11, 12, 13]),
        ("child:2", [11]),
        ("child:5", []),
        ("child:worker", [11, 12]),
        ("child:worker-1", [11]),
        ("child:checkpointer", [10]),
        ("child:vacuum", []),
    ],
)
def test_children_are_selected_by_age_name_or_title(process, pids):
    assert not selector_problem(process)
    assert [child.pid for child in matching(process, CHILDREN)] == pids


@pytest.mark.parametrize("process", ["child:", "child: ", "child:0"])
def test_selector_that_can_never_match_is_refused(process):
    assert selector_problem(process)


def test_search_strikes_the_node_and_every_sort_of_child():
    knowledge = Knowledge(None)
    draw = stream("children")
    chosen = {aim_at_child(Fault("kill"), CHILDREN, knowledge, draw).process for _ in range(10)}
    assert chosen == {"", "child:postgres: checkpointer", "child:worker", "child:any"}
    assert aim_at_child(Fault("kill"), [], knowledge, draw).process == ""
