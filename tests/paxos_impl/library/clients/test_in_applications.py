"""A real ``Cluster`` inside an application that forks, has threads and an event loop, and holds connections."""

import asyncio
import multiprocessing
import os
import re
import resource
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from paxos_impl import Cluster, NotExecuted
from tests.paxos_impl.process.machines import Journal
from tests.processes import PATIENCE_S

ROOT = Path(__file__).parents[4]
FORKING = """
import os, sys
from paxos_impl import Cluster, SetupError
from tests.paxos_impl.process.machines import Journal

with Cluster(Journal, nodes=1) as cluster, cluster.client(60) as client:
    client.call("add", "parent")
    for name in ("first", "second"):
        if os.fork() == 0:
            print(client.call("add", name))
            try:
                cluster.kill("r0")
            except SetupError:
                sys.exit()  # through both __exit__ methods, and the exit handlers
        os.wait()
    cluster.restart("r0")
    print(*client.call("values"))
"""


def output_of(code, folder=ROOT):
    ended = subprocess.run([sys.executable, "-c", code], cwd=folder, capture_output=True, text=True, check=False)
    assert (ended.returncode, ended.stderr) == (0, "")
    return ended.stdout.splitlines()


@pytest.mark.slow
def test_forked_children_run_their_own_commands_and_leave_the_cluster_alone():
    assert output_of(FORKING) == ["2", "3", "parent first second"]


def test_more_threads_and_tasks_than_places_each_get_their_own_result():
    async def add_all(values):
        return await asyncio.gather(*(async_client.call("add", value) for value in values))

    with Cluster(Journal, nodes=1) as cluster, cluster.client(PATIENCE_S) as client:
        with ThreadPoolExecutor(40) as threads:
            positions = list(threads.map(client.call, ["add"] * 100, range(100)))
        async_client = cluster.async_client(PATIENCE_S)
        positions += asyncio.run(add_all(range(100, 400)))
        positions += asyncio.run(add_all([400]))  # in another event loop
        values = client.call("values")
    assert [values[position - 1] for position in positions] == sorted(values) == list(range(401))


def test_agents_hold_no_connection_of_the_application_but_can_report_to_it():
    reports, reporter = multiprocessing.Pipe()

    class Reporting(Journal):
        def apply(self, operation):
            reporter.send(operation)

    near, far = socket.socketpair()
    with reports, reporter, far, Cluster(Reporting, nodes=1) as cluster:
        read_end, write_end = os.pipe2(os.O_NONBLOCK)
        cluster.restart("r0")
        near.close()
        os.close(write_end)
        assert far.recv(1, socket.MSG_DONTWAIT) == os.read(read_end, 1) == b""
        os.close(read_end)
        cluster.client(PATIENCE_S).call("hello")
        assert reports.poll()


def test_router_without_descriptors_refuses_only_the_new_client():
    with Cluster(Journal, nodes=1) as cluster:
        first = cluster.client(PATIENCE_S)
        second = cluster.client(PATIENCE_S)
        first.call("add", 1)
        (router,) = [child for child in multiprocessing.active_children() if child.name == "router"]
        limits = resource.prlimit(router.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(router.pid, resource.RLIMIT_NOFILE, (0, limits[1]))
        with pytest.raises(NotExecuted, match="too many"):
            second.call("add", 2)
        assert first.call("add", 3) == 2
        resource.prlimit(router.pid, resource.RLIMIT_NOFILE, limits)
        assert second.call("values") == [1, 3]


@pytest.mark.parametrize("name", ["harness.py", "harness/__init__.py"])
def test_users_own_harness_is_not_imported(tmp_path, name):
    (tmp_path / name).parent.mkdir(exist_ok=True)
    (tmp_path / name).write_text("print('mine')")
    assert output_of("from paxos_impl import *; print('library'); import harness", tmp_path) == ["library", "mine"]


@pytest.mark.slow
def test_example_of_the_reference():
    page = (ROOT / "docs/reference/library.md").read_text()
    (code,) = re.findall(r"### asyncio\n\n```python\n(.*?)```", page, re.DOTALL)
    assert output_of(code) == ["2"]
