"""A specification's clients, crash images and their tests, all in one process."""

from pathlib import Path

import pytest
from msgspec.structs import replace

import harness
from harness.backends.registry import IN_PROCESS
from harness.failures.reproducing.runner import runner_for
from harness.programs.servers.crash_images.plans import plan_for
from harness.programs.servers.crash_images.scheduling.job import CrashJob, CrashTest, run_crash_job
from harness.programs.servers.crash_images.scheduling.source import source_of
from harness.programs.servers.crash_images.taking import Harvest, taking_images
from harness.programs.virtual.crash_images import ImageOrder
from harness.stored.plans import load_plan
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND
from nemesis.search_memory.table.cells import State

pytestmark = pytest.mark.slow
RUNNER = runner_for(IN_PROCESS)
CRASHES = ("kill", "power-lost")
SERVER = """
import json, os, socket, sys

address, mistake = sys.argv[1:]
data = json.load(open("state")) if os.path.exists("state") else {}
folder = os.open(".", os.O_RDONLY)
os.fsync(folder)

def save():
    with open("next", "w") as file:
        json.dump(data, file)
        file.flush()
        os.fsync(file.fileno())
    if mistake == "remove-first" and os.path.exists("state"):
        os.remove("state")
    os.rename("next", "state")
    if mistake != "unsynced-rename":
        os.fsync(folder)

listener = socket.create_server((address, 7000))
while True:
    with listener.accept()[0] as connection, connection.makefile("rw") as lines:
        if line := lines.readline():
            key, value = json.loads(line)
            if value is not None:
                data[key] = value
                save()
            print(json.dumps(data.get(key)), file=lines, flush=True)
"""
SYSTEM = """
import json, socket, sys
from pathlib import Path
from harness import Specification, System, key, operation, unique

class Register(Specification):
    def __init__(self):
        self.value = None

    @operation(key=key(), value=unique())
    def put(self, key, value):
        self.value = value

    @operation(key=key())
    def get(self, key):
        return self.value

class Client:
    def __init__(self, address):
        self.address = address

    def put(self, key, value):
        self._ask(key, value)

    def get(self, key):
        return self._ask(key, None)

    def _ask(self, key, value):
        with socket.create_connection((self.address, 7000), 1) as sock, sock.makefile("rw") as lines:
            print(json.dumps([key, value]), file=lines, flush=True)
            return json.loads(lines.readline())

class Store(System):
    nodes = 1
    workload = Register

    def command(self, node, cluster):
        return [sys.executable, Path(__file__).with_name("server.py"), node.address, {mistake!r}]

    def connect(self, node, cluster):
        return Client(node.address)
"""


def run_with_images(folder, mistake, faults=()):
    (folder / "server.py").write_text(SERVER)
    (folder / "store.py").write_text(SYSTEM.format(mistake=mistake))
    options = {"strategy": "no-faults", "duration": "0.5s", "rate": 40, "seed": 1}
    run = harness.run(str(folder / "store.py"), backend=IN_PROCESS, store=folder / "store", **options)
    plan = replace(load_plan(run.directory / "plan.json"), final_power_cut=False, faults=faults)
    harvest = Harvest(ImageOrder(bytes_left=1 << 20, situations_left=100), CRASHES)
    with taking_images(harvest):
        attempt = RUNNER.attempt(plan, folder)
    assert attempt.digest == RUNNER.attempt(plan, folder).digest
    return source_of(harvest, Path(attempt.directory))


def test_plan_of_each_image_strikes_at_its_moment(tmp_path):
    with_images = [found for found in run_with_images(tmp_path, "").found if found.image]
    assert len(with_images) >= 3
    for found in with_images:
        assert found.backend == IN_PROCESS
        attempt = RUNNER.attempt(plan_for(found.moment, found.variants[-1]), tmp_path)
        assert attempt.begun[len(found.moment.kept)].time_ns == found.moment.time_ns, found.situation


def test_verification_is_no_work_to_repeat_after_a_crash(tmp_path):
    """Its duration is a deadline, so the cluster would get only as long to recover as it had needed before."""
    verify = Fault("verify", "all", at_ns=MILLISECOND, from_ns=MILLISECOND)
    found = run_with_images(tmp_path, "", (verify,)).found
    assert any(0 in one.moment.active for one in found)
    assert not any(one.moment.work for one in found)


@pytest.mark.parametrize(
    ("mistake", "states"),
    [
        ("", {State.PASSED}),
        ("remove-first", {State.PASSED, State.SUSPECT}),
        ("unsynced-rename", {State.PASSED, State.SUSPECT}),
    ],
)
def test_crash_tests_fail_only_with_a_mistake(tmp_path, mistake, states):
    source = run_with_images(tmp_path, mistake)
    tests = [CrashTest(1, one, way, source.record, 1) for one in source.found if one.image for way in one.variants]
    jobs = [CrashJob([test], ImageOrder(), CRASHES, []) for test in tests]
    outcomes = [outcome for job in jobs for outcome in run_crash_job(job, "", RUNNER, tmp_path)]
    assert not any(outcome.ran_plan for outcome in outcomes)
    assert {outcome.state for outcome in outcomes} == states
