"""One file gets the checks of the log and of the service, in the same runs."""

import json
import shutil
from pathlib import Path

import pytest

import harness
from harness.backends.probe.abilities import why_no_virtual_time
from harness.checkers.case import Case
from harness.checkers.recording import Recording
from harness.record.aimed_reads import IN_WORDS, Moment
from harness.record.rows import RecordedRun
from harness.runs.system_plan import PlanOptions, plan_for
from nemesis.plan import MILLISECOND
from tests.guilty_twins import guilty_twin

pytestmark = [pytest.mark.slow, pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")]

STORE = r"""
import json, socket, sys
from pathlib import Path
from harness import {base}

def ask(node, *request, timeout=0.5):
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        sock.settimeout(timeout)
        sock.sendto(json.dumps(request).encode(), (node.address, 7000))
        return json.loads(sock.recv(65000))

class Writer:
    def __init__(self, node, first):
        self.node, self.first = node, first

    def write(self, key, value):
        ask(self.first, "write", key, value)

class Client(Writer):
    def read(self, key):
        return ask(self.first, "read", key)

class Retrier(Client):
    def write(self, key, value):
        try:
            ask(self.first, "write", key, value, timeout=0.1)
        except TimeoutError:
            super().write(key, value)

class LocalReader(Writer):
    def read(self, key):
        return ask(self.node, "read", key)

class Store({base}):
    nodes = 2
    recovery_s = 2
    restarts = ()
    learned = r"learned (?P<instance>\d+) (?P<value>.*)"

    def command(self, node, cluster):
        addresses = [one.address for one in (node, *cluster.nodes)]
        return [sys.executable, "-S", Path(__file__).with_name("listed_store.py"), "{mistake}", *addresses]

    {lines}
"""
DIGEST = "def digest(self, node, cluster): return ask(node, 'digest')"
SAME_HASHES = "def environment(self, *_): return {'PYTHONHASHSEED': '1'}"
SUBMIT = "def submit(self, value, node, cluster): ask(cluster.nodes[0], 'write', value, value)"


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shutil.copy(Path(__file__).with_name("listed_store.py"), tmp_path)


def connect(client):
    return f"def connect(self, node, cluster): return {client}(node, cluster.nodes[0])"


def run_store(mistake, *lines, base="Consensus", faults=(), **load):
    Path("store.py").write_text(STORE.format(base=base, mistake=mistake, lines="\n    ".join(lines)))
    plan = {"duration": "1s", "faults": faults, "workload": {"clients": 2, "rate": 20, **load}}
    Path("plan.json").write_text(json.dumps(plan))
    return harness.run("store.py", plan="plan.json", backend="in-process")


def rules_of(result):
    return {violation.rule for violation in result.results.violations}


def status_of(result):
    return {one.name: one.status for one in result.results.properties}


def made_checks(result):
    return {check.name for check in result.results.checks if not check.not_tested}


@pytest.mark.parametrize("base", ["Consensus", "System"])
def test_correct_store_passes_the_checks_of_the_log_and_of_the_clients(base):
    result = run_store("none", connect("Client"), DIGEST, base=base)
    assert result.verdict == "PASS"
    expected = {"agreement", "validity", "acknowledged", "catch-up", "invariants", "linearizability", "recovery"}
    assert made_checks(result) >= expected
    assert result.results.scope.unchecked == (
        "`restarts = True` for disk errors and torn writes",
        "`actions` for changes of members",
    )


@pytest.mark.parametrize(
    ("mistake", "lines", "rule"),
    [
        pytest.param("drops a write", [connect("Writer")], "acknowledged/not-learned", id="lost write without reads"),
        pytest.param("drops a write", [connect("Client")], "acknowledged/not-learned", id="lost write with reads"),
        pytest.param("invents a value", [connect("Writer")], "validity/not-submitted", id="invention without reads"),
        pytest.param("invents a value", [connect("Client")], "validity/not-submitted", id="invention with reads"),
        pytest.param("stops polling", [connect("Client")], "catch-up/learner-behind", id="stuck learner"),
        pytest.param("forgets an entry", [SUBMIT, DIGEST], "agreement/states-differ", id="digests without a client"),
    ],
)
def test_mistake_fails(mistake, lines, rule):
    assert rule in rules_of(run_store(mistake, *lines))


def test_stale_reads_fail_unless_they_are_declared():
    assert run_store("none", connect("LocalReader")).verdict == "FAIL"
    assert run_store("none", connect("LocalReader"), "consistency = 'eventual'").verdict == "PASS"


def test_write_in_an_unprinted_instance_is_not_lost():
    result = run_store("prints with a gap", connect("Client"), "waived = ('gaps',)")
    assert result.verdict == "PASS"


@guilty_twin("unchecked/unprinted-write")
@pytest.mark.parametrize("lines", [(), ("waived = ('gaps',)",)], ids=["default", "gaps waived"])
def test_unprinted_no_op_has_no_room_for_several_lost_writes(lines):
    assert "acknowledged/not-learned" in rules_of(run_store("loses 6 writes", connect("Writer"), *lines))


def test_write_that_would_fit_an_unprinted_no_op_is_a_doubt():
    result = run_store("loses 1 write", connect("Writer"))
    assert result.verdict == "INCONCLUSIVE"
    assert status_of(result)["acknowledged writes"] == "unchecked"


def test_acknowledgements_without_decisions_do_not_pass():
    result = run_store("stops deciding", connect("Writer"))
    assert result.verdict != "PASS"
    assert status_of(result)["acknowledged writes"] != "checked"


FORMS = ["write {key} {value}", "id={ahead} value={value}", "value={value} id={behind}", "Put({key},{value})#{ahead}"]
RECEIVED = "received = 'received (?P<value>.*)'"


@pytest.mark.nightly_except("Put({key},{value})#{ahead}-Client")
@pytest.mark.parametrize("client", ["Writer", "Client"])
@pytest.mark.parametrize("form", FORMS)
def test_other_words_of_an_entry_raise_no_alarm(form, client):
    result = run_store(f"none as {form}", connect(client), RECEIVED)
    assert result.verdict == "PASS"
    assert status_of(result)["validity"] == "checked"


@pytest.mark.parametrize("client", ["Writer", "Client"])
def test_declared_items_tell_values_from_ids(client):
    lines = [connect(client), RECEIVED, r"items = r'value=(?P<value>\d+)'"]
    form = "value={value} id={behind}"
    assert "validity/not-submitted" in rules_of(run_store(f"invents a value as {form}", *lines))
    lost = rules_of(run_store(f"drops a write as {form}", *lines))
    assert lost >= {"acknowledged/not-learned", "progress/lost-request"}


def test_reads_stand_in_for_a_log_without_the_values():
    result = run_store("prints hashes", connect("Client"), SAME_HASHES)
    assert result.verdict == "PASS"
    assert {"agreement", "catch-up", "linearizability"} <= made_checks(result)
    assert made_checks(result).isdisjoint({"validity", "acknowledged"})
    assert status_of(result)["validity"] == status_of(result)["acknowledged writes"] == "checked"


def test_log_without_the_values_passes_without_reads_only_with_waivers():
    result = run_store("prints hashes", connect("Writer"), SAME_HASHES)
    assert result.verdict == "INCONCLUSIVE"
    assert result.results.sentence.startswith("validity and acknowledged writes not checked")
    result = run_store("prints hashes", connect("Writer"), SAME_HASHES, "waived = ('validity', 'acknowledged')")
    assert result.verdict == "PASS"
    assert status_of(result)["validity"] == status_of(result)["acknowledged writes"] == "waived"


def test_stuck_learner_fails_although_the_log_does_not_show_the_values():
    result = run_store("prints hashes, and stops polling", connect("Client"), SAME_HASHES)
    assert "catch-up/learner-behind" in rules_of(result)


def test_acknowledged_writes_can_be_waived():
    assert run_store("drops a write", connect("Writer"), "waived = ('acknowledged',)").verdict == "PASS"


def test_late_replies_expose_a_retry_that_is_applied_twice():
    params = {"peer": "clients", "way": "out", "probability": 0.5, "jitter": "200ms"}
    late = [{"kind": "reorder", "target": "all", "at": "0s", "duration": "1s", "params": params}]
    busy = {"clients": 6, "rate": 200, "keys": 1}
    assert run_store("none", connect("Retrier"), **busy).verdict == "PASS"
    assert run_store("none", connect("Client"), faults=late, **busy).verdict == "PASS"
    assert run_store("none", connect("Retrier"), faults=late, **busy).verdict == "FAIL"


@pytest.mark.parametrize("has_stand_ins", [False, True])
def test_stand_ins_are_served_while_the_clients_wait_for_a_lost_answer(has_stand_ins):
    params = {"peer": "clients", "way": "out", "delay": "2s", "limit": 2}
    lost = [{"kind": "delay", "target": "all", "at": "100ms", "duration": "800ms", "params": params}]
    result = run_store(
        "none", connect("Client"), faults=lost, pinned=False, surveys_nodes=False, stand_ins=has_stand_ins
    )
    history = Recording(Case(RecordedRun(result.directory), result.plan)).history
    hung_ns = max(operation.start_ns for operation in history if operation.type == "info")
    served = [one for one in history if one.type == "ok" and 0 < one.start_ns - hung_ns < 400 * MILLISECOND]
    assert bool(served) == has_stand_ins


def test_strategies_keep_the_roles_and_the_shared_localhost():
    lines = [connect("Client"), "restarts = True", "roles = {'voter': 2}"]
    text = STORE.format(base="Consensus", mistake="none", lines="\n    ".join(lines))
    Path("store.py").write_text(text.replace("    nodes = 2\n", ""))
    plans = [plan_for(PlanOptions("store.py", seed=1, strategy=name)) for name in ("storm", "torture")]
    assert {(plan.cluster.roles, plan.cluster.shared_localhost) for plan in plans} == {((("voter", 2),), True)}


RAFT = r"""
from harness.systems.bundled.raft_kv import RaftKv

class Raft(RaftKv):
    learned = r"applied (?P<instance>\d+): (?P<value>.*)"
    promised = r"promised (?P<ballot>\d+)"
    accepted = r"accepted (?P<instance>\d+) in (?P<ballot>\d+): (?P<value>.*)"
    no_op = r"\d+ null"
    skips_instances = True

    def command(self, node, cluster):
        return [*super().command(node, cluster), "--print-votes"]
"""


@pytest.mark.nightly
def test_campaign_of_a_correct_raft_uses_both_searches_and_aims_its_reads():
    Path("raft.py").write_text(RAFT)
    result = harness.simulate("raft.py:Raft", runs=3, jobs=1, duration="4s")
    assert result.verdict == "PASS"
    assert result.strategies.keys() == {"noise", "storm"}
    assert {IN_WORDS[one] for one in (Moment.ABSENT, Moment.ELECTED, Moment.BEHIND)} <= result.scope.service.keys()
