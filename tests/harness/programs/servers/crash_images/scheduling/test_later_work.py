"""Crashes whose mistakes need a past: a large value that is replaced, or periodic work that comes again."""

from pathlib import Path

import pytest
from msgspec.structs import replace

import harness
from harness.failures.reproducing.runner import runner_for
from harness.programs.servers.crash_images.plans import Moment, Variant, plan_for
from harness.programs.servers.crash_images.taking import Harvest, taking_images
from harness.programs.virtual.crash_images import ImageOrder
from harness.programs.virtual.disk.situations import LARGE_VALUES, LATER_WRITES
from harness.stored.plans import load_plan
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, SECOND, Plan

SERVER = """
import _socket, os
listener = _socket.socket()
listener.bind(("", 7000))
listener.listen(64)
file = os.open("pages", os.O_CREAT | os.O_WRONLY)
values = {}
while True:
    fd, _ = listener._accept()
    key, *value = os.read(fd, 99999).split() or [b""]
    if value:
        values[key] = value[0]
        os.write(file, value[0])
        os.fsync(file)
    os.write(fd, values.get(key, b"-"))
    os.close(fd)
"""
SYSTEM = f"""
import socket, sys
from harness import System

class Client:
    def __init__(self, address):
        self.address = address
    def read(self, request):
        with socket.create_connection((self.address, 7000), timeout=2) as connection:
            connection.sendall(request.encode())
            return connection.makefile().read().strip("-") or None
    def write(self, key, value):
        self.read(f"{{key}} {{value}}")

class Store(System):
    nodes = 1
    whole_messages = True
    def command(self, node, cluster):
        return [sys.executable, "-S", "-c", {SERVER!r}]
    def connect(self, node, cluster):
        return Client(node.address)
"""


@pytest.mark.slow
def test_later_writes_of_large_values_get_a_kill(tmp_path: Path):
    system = tmp_path / "store.py"
    system.write_text(SYSTEM)
    run = harness.run(system, backend="virtual", strategy="no-faults", duration="1s", rate=10, seed=1, store=tmp_path)
    load = {"clients": 1, "per_second": 100, "value_bytes": 6000}
    start_ns = 100 * MILLISECOND
    surge = Fault("surge", "all", at_ns=start_ns, from_ns=start_ns, duration_ns=7 * start_ns, params=load)
    harvest = Harvest(ImageOrder(situations_left=100), ("kill", "power-torn"))
    with taking_images(harvest):
        runner_for("virtual").attempt(replace(load_plan(run.directory / "plan.json"), faults=(surge,)), tmp_path)
    later = [found for found in harvest.found if found.situation.context == LARGE_VALUES]
    assert [found.variants for found in later] == [[Variant("kill")]] * len(LATER_WRITES)


def test_repeated_surge_lasts_until_the_interrupted_step_comes_again():
    step = "file:create snapshot"
    work = Fault("surge", "agent:n1", duration_ns=SECOND), Fault("action", "agent:n1", duration_ns=SECOND)
    moment = Moment(Plan(), f"2nd agent n1 {step}", "n1", episode="1: surge", work=work)
    *_, surge, action = plan_for(moment, Variant("kill", repeats_work=True)).faults
    assert surge.until == step
    assert surge.duration_ns > action.duration_ns == SECOND
    assert surge.linger_ns and action.until is None
