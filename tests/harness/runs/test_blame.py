"""Whole runs: a system is blamed for its own failures, and not for those of the harness."""

import json
import subprocess
import sys

import pytest
from msgspec.structs import replace

from harness.runs.execute import execute
from nemesis.plan import MILLISECOND, SECOND, Fault
from tests.harness.runs.habits import BACKENDS, plan_with, results_of, violations

pytestmark = [pytest.mark.slow, *BACKENDS[0].marks]

FOLLOWER_CRASHES = """
if sys.argv[1].endswith(".1"):
    serve()
def answer(connection):
    for line in connection.makefile():
        connection.sendall(b"follower\\n")
_thread.start_new_thread(serve, ())
time.sleep(1.5 if os.path.exists("started") else open("started", "w").close() or 99)
sys.exit("the log went back")
"""
REFUSING_CLIENT = """def read(self, key):
        from harness import Refused
        if (value := self.ask(key)) == "follower":
            raise Refused("ask n1")
        return value
    def write(self, key, value):
        self.read(key)
        self.ask(key, value)"""
STRICT_CLIENT = """def ask(self, *words):
        print(*words, file=self.lines, flush=True)
        return self.lines.readline().splitlines()[0] or None"""
ONE_AT_A_TIME = """
turn = _thread.allocate_lock()
def answer(connection):
    for line in connection.makefile():
        with turn:
            time.sleep({delay})
        key, *value = line.split()
        held.update({{key: value[0]}} if value else {{}})
        connection.sendall(held.get(key, "").encode() + b"\\n")
serve()
"""
SENDS_TO_GROUP = """
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
try:
    udp.sendto(b"hello", ({address}, 7001))
except OSError:
    pass
serve()
"""
REFUSES_DAMAGE = """
if not os.path.exists("identity"):
    with open("identity", "w") as file:
        file.write("mine")
        file.flush()
        os.fsync(file.fileno())
if open("identity", "rb").read() != b"mine":
    sys.exit("the identity is damaged")
serve()
"""
IN_FOLDER = """def command(self, node, cluster):
        script = str(Path(__file__).with_name("server.py"))
        return ["sh", "-c", 'cd "$0" && exec "$@"', str(node.folder), {python!r}, "-S", script, node.address]
    excluded_faults = ("power",)""".replace("{python!r}", repr(sys.executable))


def run_with(tmp_path, fault, server, **parts):
    plan = plan_with(tmp_path, server, IN_FOLDER, duration_ns=3 * SECOND, rate=20.0, **parts)
    return execute(replace(plan, faults=(fault,)), tmp_path / "store", backend="virtual", report=False).results


def test_crash_of_a_restarted_follower_fails(tmp_path):
    kill = Fault("kill", "agent:n2", at_ns=300 * MILLISECOND, duration_ns=100 * MILLISECOND)
    results = run_with(tmp_path, kill, FOLLOWER_CRASHES, client=REFUSING_CLIENT, nodes=2)
    assert "the log went back" in violations(results)["crash/unprovoked"]


def test_only_node_may_refuse_its_damaged_file(tmp_path):
    corrupt = Fault("corrupt", "agent:n1", at_ns=300 * MILLISECOND, duration_ns=100 * MILLISECOND)
    results = run_with(tmp_path, corrupt, REFUSES_DAMAGE, client=STRICT_CLIENT)
    assert results.verdict == "INCONCLUSIVE"
    assert {"exit/damaged-disk", "outage/damaged-majority"} <= {excuse.rule for excuse in results.excused}


@pytest.mark.parametrize(
    ("delay", "verdict"), [("0.45", "INCONCLUSIVE"), ("0 if len(held) < 2 else 999", "FAIL")], ids=["slow", "hung"]
)
def test_overload_names_the_options_but_a_hang_fails(tmp_path, delay, verdict):
    results = results_of(tmp_path, "virtual", ONE_AT_A_TIME.format(delay=delay), clients=12, duration_ns=4 * SECOND)
    assert results.verdict == verdict, results.sentence
    for option in ("--rate", "--clients", "operation_timeout_s"):
        assert (option in results.sentence) == (verdict == "INCONCLUSIVE")


@pytest.mark.parametrize("backend", BACKENDS)
@pytest.mark.parametrize(
    ("address", "way"), [("'239.5.5.5'", "multicast"), ("sys.argv[1].rpartition('.')[0] + '.255'", "broadcast")]
)
def test_sending_to_a_group_is_reported_even_if_the_program_goes_on(tmp_path, backend, address, way):
    results = results_of(tmp_path, backend, SENDS_TO_GROUP.format(address=address), "excluded_faults = ('power',)")
    assert any(way in call for call in results.refused_calls)


def test_campaign_shows_what_it_excused_and_did_not_try(tmp_path):
    times_out = (
        "def write(self, key, value):\n        self.ask(key, value)\n        assert value[-1] != '3', 'no reply'"
    )
    plan_with(tmp_path, system="excluded_faults = ('power',)", client=times_out)
    options = "--system habits.py --runs 2 --jobs 1 --faults pause --duration 1s --rate 20 --json"
    command = [sys.executable, "-m", "harness", "simulate", *options.split()]
    summary = json.loads(subprocess.run(command, cwd=tmp_path, capture_output=True, check=True).stdout)
    (unknown,) = [excuse for excuse in summary["excused"] if excuse["rule"] == "unknown/operation"]
    assert unknown["runs"] == 2
    assert {"kill", "power/scattered"} <= set(summary["not_tried"])
    assert "pause" not in summary["not_tried"]
    for name in ("report.html", "summary.md"):
        page = (tmp_path / summary["run_directory"] / name).read_text()
        assert "unknown/operation" in page
        assert "reordered" in page
