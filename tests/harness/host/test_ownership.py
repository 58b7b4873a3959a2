"""The harness deletes and replaces only what it has written."""

import json
from pathlib import Path

import pytest

import harness
from harness.errors import UserError
from harness.foreign.histories.export import export_run
from harness.host.ownership import LIST, claim_outputs, write_output
from harness.record.campaign_database import STARTING, remove_false_starts
from harness.record.replacing import RECORDED_FILES, RUN_ENTRIES, add_to_record, replacing_run
from harness.runs.checking import index_store
from tests.harness.runs.small_project import needs_boxes, write_project

MINE = "a week of notes"


def test_output_is_replaced_until_it_is_edited(tmp_path):
    for version in (b"one", b"two", b"three"):
        assert claim_outputs(tmp_path, ["out"], "--out") == []
        write_output(tmp_path / "out", version)
    (tmp_path / "out").write_text(MINE)
    with pytest.raises(UserError, match="--out"):
        claim_outputs(tmp_path, ["out"], "--out", holds_results=True)
    (tmp_path / LIST).unlink()
    assert claim_outputs(tmp_path, ["out"], "--out", holds_results=True)
    assert (tmp_path / "out.~1~").read_text() == MINE


@pytest.fixture(scope="module")
def failing_plan(tmp_path_factory):
    store = tmp_path_factory.mktemp("store")
    run = harness.run(backend="simulator", faults="none", duration="200ms", rate=30, seed=1, mutant="A03", store=store)
    assert run.verdict == "FAIL"
    return (run.directory / "plan.json").read_text()


def shrink(target="bug.json", **options):
    return harness.shrink(target, budget=2, explain=False, **options)


@pytest.fixture
def _beside_plan(failing_plan, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("bug.json").write_text(failing_plan)


@pytest.mark.usefixtures("_beside_plan")
@pytest.mark.parametrize(
    "name", ["shrunk", "shrunk/notes", "shrunk/plan.json", "shrunk/logs/mine", "shrunk.json", "test_shrunk.py"]
)
def test_shrink_keeps_a_file_of_the_user(name):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(MINE)
    with pytest.raises(UserError, match="--out"):
        shrink()
    assert Path(name).read_text() == MINE


@pytest.mark.slow
@pytest.mark.usefixtures("_beside_plan")
def test_shrink_replaces_its_own_results_but_not_its_input_or_notes():
    shrink()
    added = [Path("shrunk", name) for name in ("notes", "logs/mine.log", "history/deep/mine")]
    for path in added:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(MINE)
    Path("shrunk/explanation.json").write_text("of the earlier plan")
    shrink("shrunk.json")
    assert all(path.read_text() == MINE for path in added)
    assert not Path("shrunk/explanation.json").exists()
    assert {entry.name for entry in Path().iterdir()} == {"bug.json", "shrunk", "shrunk.json", "test_shrunk.py", LIST}
    with pytest.raises(UserError, match="holds the input"):
        shrink("shrunk/plan.json", out=".")


def record_with_logs(run, *names):
    with replacing_run(run):
        (run / "logs").mkdir(parents=True)
        (run / "plan.json").write_text("{}")
        (run / "env.json").write_text(json.dumps({"python": "", "machine": "", "packages": {}}))
        for name in names:
            (run / "logs" / name).write_text("recorded")


@pytest.mark.parametrize(
    ("has_list", "mine", "in_run", "beside"),
    [
        pytest.param(True, "notes", {"new", "notes"}, set(), id="added file"),
        pytest.param(True, "new", {"new"}, {"new"}, id="the new run needs its name"),
        pytest.param(False, "notes", {"new"}, {"old", "notes"}, id="nothing shows who wrote what"),
    ],
)
def test_replacing_a_run_removes_only_the_logs_that_it_recorded(tmp_path, has_list, mine, in_run, beside):
    run = tmp_path / "shrunk"
    record_with_logs(run, "old")
    (run / "logs" / mine).write_text(MINE)
    (run / "data/explained").mkdir(parents=True)
    add_to_record(run, run / "data/explained")
    if not has_list:
        (run / RECORDED_FILES).unlink()
    for _ in range(2):
        record_with_logs(run, "new")
    assert {log.name for log in run.glob("logs/*")} == in_run
    assert {log.name for log in tmp_path.glob("shrunk.earlier-*/logs/*")} == beside
    assert not (run / "data").exists()
    assert MINE in [log.read_text() for log in tmp_path.glob("*/logs/*")]


@needs_boxes
@pytest.mark.slow
def test_replay_and_export_keep_files_of_the_user(tmp_path, monkeypatch):
    monkeypatch.chdir(write_project(tmp_path))
    run = harness.run("system.py", plan="bug.json", backend="virtual").directory
    harness.explain(run)
    assert {entry.name for entry in run.iterdir()} <= RUN_ENTRIES
    (run / "replay").mkdir()
    (run / "replay/plan.json").write_text(MINE)
    harness.replay(run)
    assert (run / "replay/plan.json").read_text() == MINE

    for _ in range(2):
        export_run(run, Path("history.jsonl"))
    assert json.loads(Path("history.jsonl").read_text().splitlines()[0])
    Path("history.jsonl").write_text(MINE)
    with pytest.raises(UserError, match="--export"):
        export_run(run, Path("history.jsonl"))


def test_store_in_a_directory_of_the_user_keeps_its_files(tmp_path):
    names = ("index.html", "latest", f"campaign/mine/{STARTING}")
    for name in names:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(MINE)
    harness.run(backend="simulator", faults="none", duration="100ms", rate=30, seed=1, store=tmp_path)
    remove_false_starts(tmp_path / "campaign")
    assert [(tmp_path / name).read_text() for name in names] == [MINE] * len(names)
    (tmp_path / "index.html").unlink()
    assert index_store(tmp_path) == index_store(tmp_path) == []
