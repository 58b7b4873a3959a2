"""Selecting the children of a node's program, in plans and in the search."""

import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from harness.programs.servers.storm.children import aim_at_child
from harness.programs.servers.storm.knowledge import Knowledge
from nemesis.draws import stream
from nemesis.faults import Fault
from nemesis.targets.agents import Agent
from nemesis.targets.child_processes import Child, matching, matching_agents, selector_problem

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


@pytest.mark.parametrize(
    ("process", "pids"),
    [("child:b", [2]), ("child:c", []), ("child:a", [1]), ("child:main.py", [1, 2]), ("child:python", [1, 2])],
)
def test_agent_is_not_selected_by_a_part_of_a_word(process, pids):
    children = [Child(pid, "python3", "python3 -c bootstrap /abc/main.py") for pid in (1, 2)]
    agents = [Agent(1, ("a", "Process-1"), "Process run"), Agent(2, ("b",), "Process run")]
    assert [child.pid for child in matching_agents(process, children, agents)] == pids


@pytest.mark.parametrize("process", ["child:", "child: ", "child:0"])
def test_selector_that_can_never_match_is_refused(process):
    assert selector_problem(process)


def test_search_strikes_the_node_and_every_sort_of_child():
    knowledge = Knowledge(None)
    draw = stream("children")
    chosen = {aim_at_child(Fault("kill"), CHILDREN, knowledge, draw).process for _ in range(10)}
    assert chosen == {"", "child:postgres: checkpointer", "child:worker", "child:any"}
    assert aim_at_child(Fault("kill"), [], knowledge, draw).process == ""


AGENTS = """
import multiprocessing, os, sys

def agent(started):
    started.put(os.getpid())
    multiprocessing.parent_process().join()

if __name__ == "__main__":
    context = multiprocessing.get_context(sys.argv[1])
    started = context.SimpleQueue()
    for _ in range(2):
        context.Process(target=agent, args=(started,), daemon=True).start()
    print(started.get(), started.get(), flush=True)
    sys.stdin.read()
"""


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
@pytest.mark.parametrize(("method", "helpers"), [("fork", 0), ("spawn", 1), ("forkserver", 2)])
def test_all_children_but_the_agents_are_helpers(tmp_path, method, helpers):
    (tmp_path / "main.py").write_text(AGENTS)
    command = [sys.executable, "-S", tmp_path / "main.py", method]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as main:
        agents = set(map(int, main.stdout.readline().split()))
        children = [read_child(process.pid) for process in psutil.Process(main.pid).children(recursive=True)]
    assert {child.pid for child in children if not child.is_helper} == agents
    assert len(children) == 2 + helpers


def read_child(pid):
    return Child.from_proc(pid, *(Path(f"/proc/{pid}/{name}").read_bytes() for name in ("comm", "cmdline", "stat")))
