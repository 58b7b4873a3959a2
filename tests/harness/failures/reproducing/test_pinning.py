"""Runs stay on one build while its files change on the host."""

import json
import os
import shutil
import sys
from pathlib import Path

import pytest

import harness
from harness.backends.probe.abilities import why_no_boxes, why_no_virtual_time
from harness.backends.restored_files import RESTORATION, Original, as_restored, links_and_target
from harness.campaigns.campaign import run_campaign
from harness.campaigns.tasks import Task
from harness.errors import BuildChanged, Disturbed, UserError
from harness.failures.findings.symptoms import Failure
from harness.failures.reproducing.pinning import guard, own_code
from harness.failures.reproducing.pinning import pins as pins_module
from harness.failures.reproducing.pinning.guard import pinned_attempt
from harness.failures.reproducing.pinning.pins import Pins
from harness.failures.reproducing.pinning.start import on_one_build
from harness.failures.reproducing.recorded_runner import RecordedRunner
from harness.failures.reproducing.runner import Attempt
from harness.record.redaction.secret_files import likely_secret_files, secrets_in_files
from harness.record.results import Verdict
from harness.runs.failure_inbox import deliver, open_inbox
from harness.runs.opened_files import SOUGHT, opened_files
from harness.stored.plans import load_plan
from nemesis.plan import Plan
from nemesis.plan.reproducer import Symptom
from tests.harness.failures.reproducing.bug_model import BugModel, plan_of

SERVER = """
import _socket, os, sys
from greeting import WORD
assert WORD == "old" and open(os.path.dirname(__file__) + "/conf/" + "current").read().startswith("old")
listener = _socket.socket()
listener.bind((sys.argv[1], 7000))
listener.listen(64)
values = {}
while True:
    fd, _ = listener._accept()
    key, *value = os.read(fd, 99).split() or [b""]
    if value:
        values[key] = value[0]
    os.write(fd, values.get(key, b"null"))
    os.close(fd)
"""
SYSTEM = """
import json, socket, sys
from pathlib import Path
from harness import System
from pinned_port import PORT

class Client:
    def __init__(self, address):
        self.address = address
    def read(self, request):
        with socket.create_connection((self.address, PORT), timeout=2) as connection:
            connection.sendall(request.encode())
            return json.loads(connection.recv(99))
    def write(self, key, value):
        self.read(f"{key} {json.dumps(value)}")

class Store(System):
    nodes = 1
    whole_messages = True
    def command(self, node, cluster):
        assert Path(__file__).with_name("template").read_text() == "old"
        return [sys.executable, "-S", str(Path(__file__).parent / "build/server.py"), node.address]
    def connect(self, node, cluster):
        return Client(node.address)
"""


@pytest.fixture(autouse=True)
def _no_patience(monkeypatch):
    monkeypatch.setattr(guard, "PATIENCE_S", 0)


@pytest.fixture
def project(tmp_path):
    folder = tmp_path / "project"
    (folder / "build/conf").mkdir(parents=True)
    (folder / "system.py").write_text(SYSTEM)
    (folder / "pinned_port.py").write_text("PORT = 7000")
    (folder / "template").write_text("old")
    (folder / "build/server.py").write_text(SERVER)
    (folder / "build/greeting.py").write_text("WORD = 'old'")
    (folder / "build/conf/large").write_text("old" + " " * 300_000)
    (folder / "build/conf/current").symlink_to("large")
    yield folder
    sys.modules.pop("pinned_port", None)


class Program:
    """Stands for a backend. Its runs return the text of a file, and may change that file meanwhile."""

    def __init__(self, file, *, can_mount=True):
        self.file = file
        self.can_mount = can_mount
        self.during_runs = []
        self.runs = 0

    def __call__(self):
        self.runs += 1
        if self.during_runs:
            self.during_runs.pop(0)()
        SOUGHT.get().add(str(self.file))
        restoration = RESTORATION.get()
        if restoration and self.can_mount:
            Path(restoration.ticket).rmdir()
        seen = as_restored(str(self.file)) if self.can_mount else self.file
        if not Path(seen).is_file():
            raise UserError("no such program")
        return Attempt("", Path(seen).read_text(), verdict=Verdict.FAIL)


def pin(tmp_path, *used, spares=()):
    pins = Pins(str(tmp_path / "pinned"))
    listed = pins.create()
    listed.use(map(str, used), listed.started_ns)
    listed.add_spares(spares, tmp_path / "scratch")
    pins.write(listed)
    return pins


def test_links_of_the_pinned_build_override_the_hosts(tmp_path):
    (tmp_path / "current").symlink_to("new")
    path = f"{tmp_path}/current/../current/program"
    assert links_and_target(path, {})[-1] == f"{tmp_path}/new/program"
    assert links_and_target(path, {f"{tmp_path}/current": Original(link="old")})[-1] == f"{tmp_path}/old/program"


@pytest.mark.parametrize("is_spare", [False, True])
@pytest.mark.parametrize("change", [lambda file: file.write_text("newer"), Path.unlink])
def test_run_during_a_change_is_repeated_with_the_copy(tmp_path, project, change, is_spare):
    program = Program(project / "template")
    pins = pin(tmp_path, spares=[project]) if is_spare else pin(tmp_path, program.file)
    program.during_runs = [lambda: change(program.file)]
    assert pinned_attempt(pins, program).sentence == "old"
    assert program.runs == 2
    assert pins.changes() == (str(program.file),)

    program.during_runs = [lambda: program.file.write_text("newest")]
    assert pinned_attempt(pins, program).sentence == "old"
    assert program.runs == 3


def delivering(program):
    """Like ``execute``, it delivers its failure before it returns. The rule is the text that it has seen."""

    def attempt():
        result = program()
        deliver(Plan(), [Failure(Symptom(result.sentence, result.sentence), "")])
        return result

    return attempt


def delivered_rules(inbox):
    return [run.failures[0].symptom.rule for run in inbox.take()]


@pytest.mark.parametrize("is_spare", [False, True])
def test_failure_of_another_build_is_not_delivered(tmp_path, project, is_spare):
    program = Program(project / "template")
    pins = pin(tmp_path, spares=[project]) if is_spare else pin(tmp_path, program.file)
    program.during_runs = [lambda: program.file.write_text("broken")]
    with open_inbox() as inbox:
        pinned_attempt(pins, delivering(program))
        assert delivered_rules(inbox) == ["old"]


def test_failure_of_untouched_build_is_delivered_before_the_attempt_ends(tmp_path, project):
    """An explanation is one attempt with many runs, and a deadline may kill it."""
    program = Program(project / "template")
    pins = pin(tmp_path, program.file, spares=[project])
    (project / "pinned_port.py").write_text("no run opens this file")

    def attempt():
        result = delivering(program)()
        assert delivered_rules(inbox) == ["old"]
        return result

    with open_inbox() as inbox:
        pinned_attempt(pins, attempt)


def test_failure_of_restored_build_is_delivered_although_the_attempt_raises(tmp_path, project):
    program = Program(project / "template")
    pins = pin(tmp_path, program.file)
    program.file.write_text("broken")

    def attempt():
        delivering(program)()
        raise UserError("a later replay cannot start")

    with open_inbox() as inbox:
        with pytest.raises(UserError):
            pinned_attempt(pins, attempt)
        assert delivered_rules(inbox) == ["old"]


def test_search_for_secrets_does_not_make_a_file_part_of_the_build(tmp_path, project):
    plan = project / "plan.json"
    plan.write_text('{"password": "x7Kq9-secret-Zp"}')
    program = Program(project / "template")
    pins = pin(tmp_path, spares=[project])

    def search_and_edit():
        assert "x7Kq9-secret-Zp" in secrets_in_files(likely_secret_files(project))
        plan.write_text("{}")

    program.during_runs = [search_and_edit]
    pinned_attempt(pins, program)
    assert (program.runs, pins.changes()) == (1, ())


def test_change_to_an_unused_file_costs_no_run(tmp_path, project):
    program = Program(project / "template")
    pins = pin(tmp_path, spares=[project])
    program.during_runs = [lambda: (project / "system.py").write_text("")]
    assert pinned_attempt(pins, program).sentence == "old"
    assert (program.runs, pins.changes()) == (1, ())


@pytest.mark.parametrize("kind", ["used", "spare", "without a copy"])
def test_new_or_removed_hard_link_costs_no_run(tmp_path, project, monkeypatch, kind):
    if kind == "without a copy":
        monkeypatch.setattr("harness.failures.reproducing.pinning.pins.MAX_BYTES", 0)
    program = Program(project / "template")
    pins = pin(tmp_path, spares=[project]) if kind == "spare" else pin(tmp_path, program.file)
    link = tmp_path / "link"
    program.during_runs = [lambda: link.hardlink_to(program.file), link.unlink]
    assert [pinned_attempt(pins, program).sentence for _ in range(3)] == ["old"] * 3
    assert (program.runs, pins.changes()) == (3, ())


def test_attempts_in_a_row_look_at_each_file_once_and_miss_no_edit(tmp_path, project, monkeypatch):
    program = Program(project / "template")
    pins = pin(tmp_path, program.file)
    latest = {}
    pinned_attempt(pins, program, latest)
    looked_at = []
    monkeypatch.setattr(guard, "stamp_of", lambda path: looked_at.append(path) or pins_module.stamp_of(path))
    pinned_attempt(pins, program, latest)
    assert looked_at.count(str(program.file)) == 1

    program.file.write_text("newer")
    assert [pinned_attempt(pins, program, latest).sentence for _ in range(2)] == ["old", "old"]


def test_hard_link_does_not_hide_an_edit_that_keeps_the_size_and_time(tmp_path, project):
    program = Program(project / "template")
    pins = pin(tmp_path, program.file)
    before = program.file.stat()

    def link_and_edit():
        (tmp_path / "link").hardlink_to(program.file)
        program.file.write_text("new")
        os.utime(program.file, ns=(before.st_atime_ns, before.st_mtime_ns))

    program.during_runs = [link_and_edit]
    assert pinned_attempt(pins, program).sentence == "old"
    assert program.runs == 2


def test_file_that_only_the_new_build_has_is_hidden(tmp_path, project):
    pins = pin(tmp_path, project / "template", spares=[project])
    (project / "template").write_text("newer")
    (project / "plugin").write_text("newer")
    with pytest.raises(UserError, match="no such program"):
        pinned_attempt(pins, Program(project / "plugin"))


def test_file_without_a_copy_voids_the_run_and_must_come_back(tmp_path, project, monkeypatch):
    monkeypatch.setattr(pins_module, "MAX_BYTES", 0)
    program = Program(project / "template")
    pins = pin(tmp_path, program.file)
    program.during_runs = [lambda: (program.file.write_text("newer"), program.file.write_text("old"))]
    with pytest.raises(Disturbed, match="template changed"):
        pinned_attempt(pins, program)
    assert pinned_attempt(pins, program).sentence == "old"

    program.file.write_text("newer")
    with pytest.raises(BuildChanged, match=r"template has changed.*no room"):
        pinned_attempt(pins, program)
    assert program.runs == 2


def test_result_does_not_count_if_the_copy_was_not_mounted(tmp_path, project):
    program = Program(project / "template", can_mount=False)
    pins = pin(tmp_path, program.file)
    program.file.write_text("newer")
    with pytest.raises(BuildChanged, match="template has changed"):
        pinned_attempt(pins, program)


def test_distant_worker_notices_a_change(tmp_path, project):
    program = Program(project / "template")
    pins = Pins(str(tmp_path / "on another machine"))
    assert pinned_attempt(pins, program).sentence == "old"
    program.file.write_text("newer")
    with pytest.raises(BuildChanged, match="another machine"):
        pinned_attempt(pins, program)


class InMemory(BugModel):
    in_memory = True


def test_hard_link_to_the_harness_is_no_change_but_a_rewrite_is(tmp_path, project, monkeypatch):
    monkeypatch.setattr(own_code, "OWN_PACKAGES", [project])
    monkeypatch.setattr(own_code, "INTERVAL_S", 0)
    watch = own_code.OwnCodeWatch()
    (tmp_path / "link").hardlink_to(project / "system.py")
    watch.check()
    os.utime(project / "system.py", (0, 0))
    with pytest.raises(Disturbed):
        watch.check()


@pytest.mark.parametrize(
    ("verdict", "interval_s"),
    [
        pytest.param(Verdict.FAIL, 3600, id="at once after a failure"),
        pytest.param(Verdict.ERROR, 3600, id="at once after an error"),
        pytest.param(Verdict.PASS, 0, id="after the interval"),
    ],
)
def test_change_to_the_harness_is_noticed(tmp_path, project, monkeypatch, verdict, interval_s):
    monkeypatch.setattr(own_code, "OWN_PACKAGES", [project])
    monkeypatch.setattr(guard, "OWN_CODE_INTERVAL_S", 3600)
    monkeypatch.setattr(guard, "PATIENCE_S", 0)
    pins = Pins(str(tmp_path / "own"))
    listed = pins.create()
    own_code.watch_own_code(listed)
    pins.write(listed)
    passed = Attempt("", "", verdict=Verdict.PASS)
    pinned_attempt(pins, lambda: passed)

    (project / "system.py").write_text("")
    assert pinned_attempt(pins, lambda: passed) is passed
    monkeypatch.setattr(guard, "OWN_CODE_INTERVAL_S", interval_s)
    with pytest.raises(BuildChanged, match="part of the harness"):
        pinned_attempt(pins, lambda: Attempt("", "", verdict=verdict))


def test_change_to_the_harness_ends_a_campaign_in_memory(tmp_path, project, monkeypatch):
    monkeypatch.setattr(own_code, "OWN_PACKAGES", [project])
    monkeypatch.setattr(own_code, "INTERVAL_S", 0)
    tasks = (Task("given", seed, plan=plan_of("delay", seed=seed)) for seed in range(50))

    def edit_after_the_first_run(state):
        if state.runs:
            (project / "system.py").write_text("")

    with pytest.raises(UserError, match=r"system\.py has changed.*--continue"):
        run_campaign(tasks, store=tmp_path, runner=InMemory(), jobs=1, progress=edit_after_the_first_run)
    assert 0 < json.loads((tmp_path / "campaign/latest/campaign.json").read_text())["runs"] < 50


def break_everything(project):
    shutil.rmtree(project / "build")
    (project / "pinned_port.py").write_text("PORT = 1")
    (project / "template").write_text("newer")
    (project / "system.py").unlink()


OPTIONS = {"faults": "none", "duration": "1s", "rate": 20, "clients": 1}


@pytest.mark.nightly
@pytest.mark.parametrize(("backend", "why_not"), [("virtual", why_no_virtual_time), ("boxes", why_no_boxes)])
def test_real_runs_survive_the_loss_of_the_project(project, backend, why_not):
    if why_not():
        pytest.skip(why_not())
    plain = harness.run(str(project / "system.py"), backend=backend, store=project / "store", **OPTIONS)
    opened = opened_files(plain.directory)
    own = {"system.py", "pinned_port.py", "build/server.py", "build/greeting.py"}
    assert {str(project / name) for name in own} <= opened.keys()
    assert backend == "boxes" or str(project / "build/conf/current") in opened

    plan = load_plan(plain.directory / "plan.json")
    runner = RecordedRunner(backend)
    scratch = project / "store"
    with on_one_build(runner, plan, scratch):
        before = runner.attempt(plan, scratch)
        break_everything(project)
        after = runner.attempt(plan, scratch)
    assert after.operations and after.verdict is before.verdict is plain.verdict
    assert after.digest == before.digest == json.loads((plain.directory / "env.json").read_text()).get("digest", "")
    assert after.programs[str(project / "build/server.py")] == opened[str(project / "build/server.py")]
    assert not (scratch / "pinned").exists()
