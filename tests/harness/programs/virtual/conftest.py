"""A cluster in virtual time without a plan or clients: tests start small programs on its nodes and inject faults directly."""

import sys
from pathlib import Path

import pytest

from harness.backends.probe.abilities import why_no_virtual_time
from harness.programs.virtual.messages import BOOT_NS, Program, Setup
from harness.programs.virtual.tracer_handle import Tracer, remote_simulation, stop_launchers
from harness.record.log_lines import last_lines
from nemesis.plan import Virtual

HERE = Path(__file__).parent
PROBES = HERE / "probes.py"
ECHO = HERE / "programs" / "echo.py"


class Cluster:
    def __init__(self, directory, seed, virtual, sees_reads=False, shared_localhost=False, nodes=2, **more_setup):
        self.directory = directory
        for name in ("logs", "assertions"):
            (directory / name).mkdir(parents=True)
        self.now_ns, self.exit_codes, self.events, self.refused, self.starts = BOOT_NS, {}, [], [], [0] * nodes
        self.tracer, self.simulation = Tracer(()), remote_simulation(self._call)
        named = tuple((f"n{number}", f"10.77.0.{number}") for number in range(1, nodes + 1))
        setup = Setup(seed, str(directory), "/", named, {}, {}, (), virtual=virtual, sees_reads=sees_reads)
        self.tracer.begin(setup._replace(shared_localhost=shared_localhost, **more_setup))

    def _call(self, request):
        self.tracer.call(request)
        reply = self.tracer.reply
        self.now_ns = reply.now_ns
        self.events += [event for event in reply.events if event[1]]
        self.exit_codes |= {ended.node: ended.code for ended in reply.ended if ended.first}
        self.refused += [call for ended in reply.ended for call in ended.refused]
        return reply.result

    def start(self, node, *probe):
        self.start_command(node, (sys.executable, "-S", "-u", str(PROBES), *probe))

    def start_server(self, node):
        self.start_command(node, (sys.executable, "-S", "-u", str(ECHO), "serve"))

    def start_client(self, node, *words):
        self.start_command(node, (sys.executable, "-S", "-u", str(ECHO), "ask", *words))

    def start_command(self, node, command, *, user=0, group=0, **environment):
        self.starts[node] += 1
        self.exit_codes.pop(node, None)
        self.simulation.start(
            node, Program("", command, {"PATH": "/usr/bin:/bin", **environment}, self._log(node).name, user, group)
        )

    def advance(self, seconds, until=lambda: False, watched=()):
        end_ns = self.now_ns + int(seconds * 1e9)
        while self.now_ns < end_ns and not until():
            self.simulation.run(end_ns, frozenset(watched))

    def finish(self, node):
        """Wait for the node's program, which must exit with 0, and return what it printed."""
        self.advance(10_000, lambda: node in self.exit_codes)
        assert self.exit_codes.get(node) == 0, "\n".join(self.lines(node))
        return self.lines(node)

    def run(self, node, *probe):
        self.start(node, *probe)
        return self.finish(node)

    def lines(self, node):
        return last_lines(self._log(node), 1000)

    def _log(self, node):
        return self.directory / "logs" / f"n{node + 1}.{self.starts[node]}.log"


@pytest.fixture(scope="module", autouse=True)
def _no_launcher_outlives_its_tests():
    """Replaces the fixture of this name in tests/conftest.py. The modules here share a launcher, which is slow to start."""


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(nextitem):
    """Stop the launcher before a test of another directory, which may count child processes."""
    try:
        return (yield)
    finally:
        if nextitem is None or not nextitem.path.is_relative_to(HERE):
            stop_launchers()


@pytest.fixture(scope="session")
def virtual_time():
    if why_no_virtual_time():
        pytest.skip(why_no_virtual_time())


@pytest.fixture
def new_cluster(virtual_time, tmp_path):
    made = []

    def make(seed=1, sees_reads=False, shared_localhost=False, nodes=2, shared_unix_sockets=False, **virtual):
        settings = Virtual(**virtual)
        made.append(
            Cluster(
                tmp_path / str(len(made)),
                seed,
                settings,
                sees_reads,
                shared_localhost,
                nodes,
                shared_unix_sockets=shared_unix_sockets,
            )
        )
        return made[-1]

    yield make
    for one in made:
        one.tracer.close()


@pytest.fixture
def cluster(new_cluster):
    return new_cluster()
