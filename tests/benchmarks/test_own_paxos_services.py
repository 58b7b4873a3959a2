"""Each mistake of the group `services` does harm, but only after a fault, and any violation counts as finding it."""

import random
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from benchmarks.own_paxos.__main__ import main
from benchmarks.own_paxos.catalogue import GROUPS
from benchmarks.own_paxos.searches import ANY_RULE, SAFETY, Searched, search
from benchmarks.own_paxos.service_proofs import bank, leases

PROOFS = {"bank/system.py": (bank, bank.Bank), "leases/system.py": (leases, leases.Leases)}
CORRECT = {subject.system: subject for subject in GROUPS["correct"]}
each_mistake = pytest.mark.parametrize("subject", GROUPS["services"], ids=lambda subject: subject.name)


@pytest.fixture(autouse=True)
def edited_programs(monkeypatch, tmp_path):
    monkeypatch.setattr("benchmarks.own_paxos.catalogue.EDITED_PROGRAMS", tmp_path / "programs")


def started(subject):
    _, cluster_class = PROOFS[subject.system]
    subject.plant()
    return cluster_class(subject.folder)


@each_mistake
def test_mistake_does_harm_where_the_correct_program_does_not(subject):
    proofs, _ = PROOFS[subject.system]
    proof = getattr(proofs, subject.bug)
    unedited = proof(started(CORRECT[subject.system]))
    edited = proof(started(subject))
    assert unedited.observed == unedited.correct
    assert edited.observed != edited.correct


def answers_without_faults(cluster):
    draw = random.Random(1)
    answers = []
    for seq in range(1, 100):
        key, number = f"k{draw.randrange(5)}", draw.randrange(1, 4)
        operations = [(cluster.update, key, number), ("cas", key, number, number + 1)]
        operations += [("drain", key), ("balance", key)] if isinstance(cluster, bank.Bank) else [("read", key)]
        answers.append(cluster.call(0, *draw.choice(operations), client=draw.randrange(4), seq=seq))
        cluster.beat(0)
    return answers + [cluster.call(node, "digest") for node in range(3)]


@each_mistake
def test_mistake_is_harmless_without_faults(subject):
    expected = answers_without_faults(started(CORRECT[subject.system]))
    assert all(expected)
    assert answers_without_faults(started(subject)) == expected


@pytest.mark.parametrize(("group", "total"), [("services", "1 of 1 found"), ("leader", "0 of 1 found")])
def test_wrong_answer_counts_only_for_the_services(monkeypatch, group, total):
    def wrong_answer(options, store, budget_s, torture, wanted):
        assert wanted == (ANY_RULE if group == "services" else SAFETY)
        return Searched([{"rule": "linearizability/stale-read"}], budget_s)

    monkeypatch.setattr("benchmarks.own_paxos.searches.search", wrong_answer)
    result = CliRunner().invoke(main, [group, "--seed=0", f"--only={GROUPS[group][0].name}"])
    assert total in result.output


def test_search_gets_the_edited_program(monkeypatch):
    def look_at_program(options, store, budget_s, torture, wanted):
        system, seed = options
        program = Path(system.removeprefix("--system=")).with_name("paxos.py").read_text()
        assert "if seq == last_seq:" in program
        assert seed == "--seed=0"
        return Searched([{"rule": ""}], budget_s)

    monkeypatch.setattr("benchmarks.own_paxos.searches.search", look_at_program)
    result = CliRunner().invoke(main, ["services", "--seed=0", "--only=old_request_reapplied"])
    assert "0 of 1 found" in result.output


ENDLESS_CAMPAIGN = """
import os, signal
os.makedirs("campaign/latest")
with open("campaign/latest/rows.jsonl", "w") as rows:
    print('{"rule": "durability/lost-write"}', file=rows)
signal.pause()
"""


def test_search_stops_at_a_wanted_violation(monkeypatch, tmp_path):
    monkeypatch.setattr("benchmarks.own_paxos.searches.POLL_S", 0.01)
    torture = (sys.executable, "-c", ENDLESS_CAMPAIGN)
    searched = search([], tmp_path / "store", budget_s=60, torture=torture, wanted=ANY_RULE)
    assert (searched.rules, searched.exit_code) == (["durability/lost-write"], None)


@pytest.mark.parametrize("option", ["--learners-only", "--queued-lines"])
def test_options_that_the_services_lack_are_refused(option):
    result = CliRunner().invoke(main, ["services", option])
    assert (result.exit_code, option in result.output) == (2, True)
