"""An explanation of the built-in Paxos names the source line that is at fault."""

import json
import re
from pathlib import Path

import pytest
from click.testing import CliRunner
from msgspec.structs import replace

import harness
from harness.commands.cli import torture
from harness.paxos.backends.simulated.simulation import simulate
from harness.paxos.explaining import explain_paxos
from harness.paxos.explaining.account import Lost
from harness.paxos.explaining.recorded_stall import what_lost_it, who_is_stuck
from harness.paxos.explaining.replay import observe
from harness.paxos.planning import plant_of
from harness.paxos.simulated_run import write_simulated_run
from harness.record.results import read_results
from harness.record.store import write_plan
from nemesis.plan import MILLISECOND, Fault, Plan, Workload
from nemesis.plan.reproducer import Symptom
from nemesis.strategies import generate
from nemesis.strategies.frame import Frame
from reports.loading import load
from reports.text.explanation import explanation_text

EDITS = Path(__file__).with_name("edits.py")


def line_of(marker):
    lines = EDITS.read_text().splitlines()
    number = next(number for number, text in enumerate(lines, 1) if text.endswith(f"# {marker}"))
    return f"edits.py:{number}"


def plan_with(bug):
    workload = Workload(clients=2, rate=50.0)
    mutant = plant_of(f"{EDITS}:{bug}")
    return Plan(seed=1, duration_ns=300 * MILLISECOND, settle_ns=1200 * MILLISECOND, workload=workload, mutant=mutant)


def explained(plan, run):
    explanation = explain_paxos(plan, run, None, run, lambda _: None)
    assert len(explanation_text(explanation).splitlines()) <= 40
    return explanation


def summary_of(bug, run):
    plan = plan_with(bug)
    write_simulated_run(plan, run)
    return "\n".join(explained(plan, run).summary)


@pytest.mark.slow
def test_repeated_accept_and_the_line_that_answered_it_are_shown(tmp_path):
    plan = plan_with("REPEAT")
    plan = replace(plan, disk=replace(plan.disk, sync_ns=45 * MILLISECOND), settle_ns=2000 * MILLISECOND)
    plan = replace(plan, timing=replace(plan.timing, retransmit_ns=10 * MILLISECOND))
    write_simulated_run(plan, tmp_path)

    explanation = explained(plan, tmp_path)

    summary = "\n".join(explanation.summary)
    assert f"{line_of('REPEAT')}, in AnswersRepeatAtOnce.on_accept: `self.context.gate.outbox.append(" in summary
    assert "repeated Accept" in summary
    assert any("not yet synced" in event.text for event in explanation.events if event.lane == "disk")
    assert any("# REPEAT" in line for source in explanation.sources for line in source.lines)


@pytest.mark.slow
def test_line_that_only_traces_a_step_is_not_blamed(tmp_path):
    plans = (replace(generate("message-orders", seed), mutant=plant_of("P01")) for seed in range(200))
    plan = next(plan for plan in plans if simulate(plan).violations)
    write_simulated_run(plan, tmp_path)
    [blame] = [sentence for sentence in explained(plan, tmp_path).summary if sentence.startswith("The step that")]
    assert "called at paxos_impl/" in blame
    assert ".trace(" not in blame


@pytest.mark.slow
def test_missing_log_record_is_pointed_out(tmp_path):
    assert "no log record of that promise" in summary_of("UNLOGGED", tmp_path)


@pytest.mark.slow
def test_run_shows_the_line_of_a_crash_in_the_terminal_and_the_report(tmp_path):
    write_plan(tmp_path, plan_with("RAISES"))
    options = ["--backend", "simulator", "--plan", str(tmp_path / "plan.json"), "--store", str(tmp_path)]
    result = CliRunner().invoke(torture, ["run", *options])
    assert line_of("RAISES") in result.output
    assert "# RAISES" in (tmp_path / "latest" / "report.html").read_text()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "stop", "wait"),
    [
        ("REFUSES", "stopped before any proposal", "waits for pre-votes"),
        ("IGNORES", "received it without answering", "has no slot in flight"),
        ("SILENT", "It stopped", "waits for votes in slot 3"),
    ],
)
def test_stall_shows_where_the_request_stopped_and_the_condition_that_holds_it(tmp_path, bug, stop, wait):
    summary = summary_of(bug, tmp_path)
    assert stop in summary
    assert wait in summary
    assert line_of(bug) in summary


@pytest.mark.slow
def test_stall_names_the_stuck_learner_and_the_fault_that_lost_its_message(tmp_path):
    cut = Fault("partition", "agent:r2", at_ns=100 * MILLISECOND, duration_ns=800 * MILLISECOND)
    plan = replace(plan_with("SILENT"), mutant=None, faults=(cut,), duration_ns=1000 * MILLISECOND)
    write_simulated_run(plan, tmp_path)
    model = load(tmp_path)
    [stuck] = who_is_stuck(model, 850 * MILLISECOND)
    assert stuck.startswith("r2 has been stuck at slot") and "r0" not in stuck and "r1" not in stuck
    assert who_is_stuck(model, model.duration_ns) == []
    for receiver, is_lost in (("r2", True), ("r1", False)):
        sentences = what_lost_it(model, plan, Lost("r0", receiver, 200 * MILLISECOND, "Accept"))
        assert any("partition at 0.100 s" in sentence for sentence in sentences) == is_lost


@pytest.mark.slow
def test_stall_that_cannot_be_replayed_is_explained_from_its_trace(tmp_path):
    plan = plan_with("SILENT")
    run = tmp_path
    write_simulated_run(plan, run)
    facts = json.loads((run / "env.json").read_text())
    (run / "env.json").write_text(json.dumps(facts | {"digest": "another"}))

    explanation = explained(plan, run)

    own = [sentence for sentence in explanation.summary if not sentence.startswith("Simulator:")]
    assert any("waits for votes in slot 3 (nobody voted)" in sentence for sentence in own)
    assert any("code has changed" in note for note in explanation.notes)


@pytest.mark.slow
def test_crash_of_a_real_process_names_its_line(tmp_path):
    plan = plan_with("RAISES")
    failed = harness.run(plan=replace(plan, duration_ns=1500 * MILLISECOND), backend="processes", store=tmp_path)
    explanation = explained(plan, failed.directory)
    assert line_of("RAISES") in explanation.summary[0]
    assert "Simulator" not in explanation.summary[0]


@pytest.mark.slow
def test_wrong_answer_in_a_record_ends_the_explanation_and_no_other_run_names_a_node(tmp_path):
    half_ns = 500 * MILLISECOND
    plan = Plan(
        seed=1,
        duration_ns=1200 * MILLISECOND,
        settle_ns=1200 * MILLISECOND,
        mutant=plant_of("R09"),
        workload=Workload(keys=1, clients=6, rate=100, mix={"read": 0.5, "write": 0.5}),
        faults=(Fault("delay", "others", at_ns=half_ns, duration_ns=half_ns, params={"delay_ns": half_ns // 2}),),
    )
    write_simulated_run(plan, tmp_path)
    (tmp_path / "env.json").write_text(json.dumps({"backend": "processes"}))
    (wrong, *_) = [one for one in read_results(tmp_path).violations if one.rule == "witness/answer-differs"]

    explanation = explain_paxos(plan, tmp_path, Symptom(wrong.rule, wrong.rule), tmp_path, lambda _: None)

    last = explanation.events[-1]
    assert (last.node, last.time_ns, last.is_key) == (wrong.agents[0], wrong.time_ns, True)
    assert f"answered by {last.node}" in explanation.headline
    simulated = [sentence for sentence in explanation.summary if sentence.startswith("Simulator:")]
    assert any(".py:" in sentence for sentence in simulated)
    assert not re.search(r"\br\d\b", " ".join(simulated))


@pytest.mark.slow
def test_headline_and_explanation_of_a_simulated_run_are_about_one_violation(tmp_path):
    campaign = harness.simulate(mutant="P14", runs=3, jobs=1, shrink_for=0, store=tmp_path)
    assert campaign.findings
    for finding in campaign.findings:
        model = load(Path(finding.directory))
        assert model.leading.rule == finding.explanation.rule == finding.rule
        assert finding.explanation.headline.rstrip(".") in model.results.sentence


def test_follower_that_lies_in_its_trace_is_caught_by_reads(tmp_path):
    plan = plan_with("LIAR")
    plan = replace(plan, workload=replace(plan.workload, mix={"write": 1.0}), final_power_cut=False)
    assert [violation.rule for violation in simulate(plan).violations] == ["applied-order/reads-differ"]
    assert not simulate(replace(plan, mutant=None)).violations


@pytest.mark.slow
@pytest.mark.parametrize("strategy", ["critical-steps", "members", "checksums", "large-values"])
def test_probes_do_not_change_the_run(strategy):
    plan = generate(strategy, 3, Frame(duration_ns=400 * MILLISECOND, workload=Workload(clients=3, rate=100.0)))
    _, digest = observe(plan, until_ns=plan.duration_ns + 10 * MILLISECOND, turns=range(0, 100_000, 50))
    assert digest == simulate(plan).digest


@pytest.mark.slow
def test_reused_sequence_number_shows_both_invocations(tmp_path):
    plan = replace(plan_with("SILENT"), duration_ns=600 * MILLISECOND, mutant=plant_of("C21"))
    write_simulated_run(plan, tmp_path)

    explanation = explain_paxos(
        plan, tmp_path, Symptom("client/seq-reused", "client/seq-reused"), tmp_path, lambda _: None
    )

    first, second = [event for event in explanation.events if " invokes " in event.text]
    [mistake] = [event for event in explanation.events if event.is_key]
    assert first.text.endswith("as operation 1")
    assert second.text.endswith("as operation 1")
    assert first.time_ns < second.time_ns == mistake.time_ns


@pytest.mark.slow
def test_incomplete_record_of_a_simulated_run_shows_the_last_steps(tmp_path):
    plan = replace(plan_with("SILENT"), mutant=None)
    write_simulated_run(plan, tmp_path)
    for log in tmp_path.glob("decided/r0.*"):
        log.unlink()
    CliRunner().invoke(torture, ["check", str(tmp_path)])

    explanation = explained(plan, tmp_path)

    assert explanation.rule == "record/decided"
    assert explanation.events
