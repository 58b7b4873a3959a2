"""On a terminal, a pass fits one screen and keeps its warnings."""

import random
import re
import sys

import click
import msgspec
import pytest
from msgspec.structs import replace

from harness.campaigns.advice import Gaps, advice
from harness.campaigns.tally import CampaignResult
from harness.commands.campaign_output import print_campaign
from harness.commands.one_screen import ROWS, rows_of
from harness.commands.run_output import print_verdict
from harness.failures.findings.finding import KNOWN, Finding
from harness.record.excuses import RULES, Excuse
from harness.record.properties import Property, PropertyTally
from harness.record.results import CheckResult, Verdict
from harness.record.scope import Scope
from harness.record.search_files import SITES
from harness.record.situations import COMPETING, DURING_ABSENCE, MISTAKES, SECOND_BALLOT
from nemesis.faults import KINDS
from nemesis.search_memory.memory import Memory
from reports.loading import load
from reports.text.caveats import NO_REQUESTS, caveats_of
from tests.harness.checkers.test_not_tried import run_with_torn_writes

COLUMNS = 100
WARNING = Excuse("outage/lasting", "no write succeeded for 12 s " + "and so on " * 8 + "to the end")
HARMLESS = [name for name, rule in RULES.items() if not rule.is_warning]


@pytest.fixture
def screen(monkeypatch, capsys):
    def show(printer, *arguments, columns=COLUMNS):
        monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
        monkeypatch.setenv("COLUMNS", str(columns))
        printer(*arguments)
        return click.unstyle(capsys.readouterr().out)

    return show


@pytest.fixture
def results(tmp_path):
    return run_with_torn_writes(tmp_path).results()


def words(draw):
    return "some words " * draw.randint(1, 25)


def caveats(draw):
    excused = [Excuse(rule, words(draw)) for rule in draw.sample(HARMLESS, draw.randint(0, 12))]
    return {"excused": (*excused, WARNING), "not_tried": tuple(draw.sample(list(KINDS), draw.randint(1, 30)))}


def assert_fits_with_its_warning(text):
    lines = text.splitlines()
    assert lines[0].startswith("✔ PASS")
    assert len(lines) <= ROWS
    assert all(len(line) <= COLUMNS for line in lines if line.startswith(" "))
    assert WARNING.example in " ".join(text.split())
    assert "faults not tried" in text


def test_any_passing_run_fits(screen, results, tmp_path):
    for draw in map(random.Random, range(30)):
        own = [CheckResult(f"own-{number}", Verdict.PASS, words(draw)) for number in range(draw.randint(0, 12))]
        varied = replace(results, checks=(*results.checks, *own), **caveats(draw))
        assert_fits_with_its_warning(screen(print_verdict, varied, tmp_path, []))


def any_passing_campaign(draw):
    own_paxos = {
        "fault_model": words(draw),
        "situation_counts": {name: draw.choice([0, 9]) for name in (*MISTAKES, SECOND_BALLOT, DURING_ABSENCE)},
    }
    return replace(
        CampaignResult(5, 900, 400, 0, 1, 2.0, False, [], {}, "store/campaign/20270102T173844-123456", slots=77),
        system=words(draw),
        advice=words(draw),
        situations={words(draw): 0},
        untested=tuple(words(draw) for _ in range(draw.randint(0, 9))),
        mismatches=(words(draw),) * draw.randint(0, 1),
        voided={words(draw): 1 for _ in range(draw.randint(0, 4))},
        changed_files=("agents.py",) * draw.randint(0, 1),
        findings=[Finding(KNOWN, words(draw), ()) for _ in range(draw.randint(0, 9))],
        absent=[words(draw)] * draw.randint(0, 1),
        properties=dict.fromkeys(Property, PropertyTally(5, 5)),
        cells={f"{kind} node": 3 for kind in draw.sample(list(KINDS), 5)},
        operations_due=400,
        operations_served=300,
        **caveats(draw),
        **draw.choice([{}, own_paxos]),
    )


@pytest.mark.slow
@pytest.mark.parametrize("columns", [80, 120, None], ids=["80 columns", "120 columns", "piped"])
def test_any_passing_campaign_fits_twelve_rows_with_its_note(screen, capsys, columns):
    for draw in map(random.Random, range(40)):
        result = any_passing_campaign(draw)
        note = draw.choice(["", "note       one more line"])
        if columns is None:
            print_campaign(result, [], note)
        text = screen(print_campaign, result, [], note, columns=columns) if columns else capsys.readouterr().out
        *lines, next_line = text.splitlines()
        assert lines[0].startswith("✔ PASS")
        assert rows_of(text, columns or COLUMNS) <= (12 if note else 11)
        assert max(map(len, lines)) <= (columns or COLUMNS)
        hidden = sum(map(int, re.findall(r"\((\d+) more in the report\)", text)))
        warnings = 1 + sum(map(bool, (result.mismatches, result.voided, result.changed_files)))
        assert text.count("WARNING") + hidden == warnings
        assert all(phrase in text for phrase in ("no write succeeded", "77 instances", "75.0 %", "15 faults"))
        assert "not tested" in text
        assert next_line.split()[:4] == ["next", "torture", "simulate", "--continue"]


@pytest.mark.parametrize("gaps", [0, 3, 30])
def test_passing_search_shows_the_measured_pace_however_much_was_not_tested(screen, gaps):
    pace = "a value takes 5 ms, up to 300 ms if the leading agent is cut off"
    result = CampaignResult(5, 900, 400, 0, 1, 2.0, False, [], {}, "store/campaign/latest", slots=77)
    untested = [f"rule {number} had nothing to examine in any of the runs" for number in range(gaps)]
    text = screen(print_campaign, replace(result, scope=Scope("agents restart", pace=pace), untested=untested), [])
    assert re.search(rf"^  pace +{pace}$", text, re.MULTILINE)


def as_own_paxos(results, *checks):
    agreement = CheckResult("agreement", Verdict.PASS, "they agree", stats={"fault_model": "a majority stays alive"})
    sentence = "All 2 checks passed: the learners agreed. Assumed: a majority stays alive."
    return replace(results, sentence=sentence, checks=(agreement, *checks), not_tried=(*KINDS, "check/progress"))


def test_passing_run_of_own_paxos_is_as_short_as_a_campaign(screen, results, tmp_path):
    own = as_own_paxos(results, *(check for check in results.checks if check.name == "availability"))
    text = screen(print_verdict, own, tmp_path, [])
    assert len(text.splitlines()) <= 12
    assert text.count("a majority stays alive") == 1
    assert re.search(r"service +served ", text)
    assert re.search(r"not checked +progress", text)
    assert "they agree" not in text


def test_piped_pass_of_own_paxos_keeps_each_check(results, tmp_path, capsys):
    print_verdict(as_own_paxos(results), tmp_path, [])
    assert re.search(r"agreement +they agree", capsys.readouterr().out)


def test_pass_of_own_paxos_never_cuts_what_qualifies_it(screen, results, tmp_path):
    counts = {COMPETING: 0, DURING_ABSENCE: 0}
    own = replace(as_own_paxos(results), counts={"reached": counts}, excused=(WARNING,))
    warnings = [f"trouble number {number}." for number in range(30)]
    text = " ".join(screen(print_verdict, own, tmp_path, warnings).split())
    qualified = caveats_of(own)
    assert qualified.never_happened
    assert text.count("NEVER 0 ×") == 2
    assert f"the learners agreed. {qualified.never_happened}" in text
    assert all(part in text for part in (WARNING.example, NO_REQUESTS, *warnings))


@pytest.mark.parametrize("missed", MISTAKES)
def test_search_of_own_paxos_names_the_mistake_that_could_hide(screen, missed):
    counts = dict.fromkeys([*MISTAKES, SECOND_BALLOT, DURING_ABSENCE], 9) | {missed: 0}
    result = CampaignResult(5, 900, 400, 0, 1, 2.0, False, [], {}, "store", fault_model="agents crash")
    text = " ".join(screen(print_campaign, replace(result, situation_counts=counts), [], columns=80).split())
    assert [mistake for mistake in MISTAKES.values() if mistake in text] == [MISTAKES[missed]]
    assert "5 of 6 classic Paxos mistakes" in text


def test_own_paxos_without_requests_gets_no_warning_about_its_history(results, tmp_path):
    for name, outcome in (("store", results), ("paxos", as_own_paxos(results))):
        directory = tmp_path / f"empty-{name}"
        directory.mkdir()
        (directory / "results.json").write_bytes(msgspec.json.encode(outcome))
        is_warned = any("no operations" in warning for warning in load(directory).warnings)
        assert is_warned == (name == "store")


def test_warnings_are_never_cut_to_fit(screen, results, tmp_path):
    warnings = [f"trouble number {number}." for number in range(30)]
    text = screen(print_verdict, results, tmp_path, warnings)
    assert all(warning in text for warning in warnings)
    assert "more lines in the report" in text


def test_only_piped_output_has_the_internal_terms(screen, results, tmp_path, capsys):
    print_verdict(results, tmp_path, [])
    piped = capsys.readouterr().out
    text = screen(print_verdict, results, tmp_path, [])
    assert "as in most runs" in piped
    assert "unknown/operation" not in piped + text
    for term in ("(zones)", "evidence"):
        assert term in piped
        assert term not in text


def test_run_without_faults_does_not_list_them_all(screen, results, tmp_path):
    assert "not tried" not in screen(print_verdict, replace(results, faults=()), tmp_path, [])


def test_shared_name_is_not_used_if_one_of_its_faults_was_tried(screen, results, tmp_path):
    both = replace(results, not_tried=("sync_error", "io_error"))
    one = replace(results, not_tried=("sync_error",))
    assert "disk error" in screen(print_verdict, both, tmp_path, [])
    assert "disk error" not in screen(print_verdict, one, tmp_path, [])


def test_summary_of_a_campaign_needs_no_terms_of_the_search(screen, tmp_path, capsys):
    memory = Memory(episodes=500, strikes={"file:sync log": {"kill": 3}})
    (tmp_path / SITES).write_bytes(msgspec.json.encode(memory))
    hint = advice(Gaps(digest=True), memory)
    result = CampaignResult(5, 900, 400, 0, 1, 2.0, False, [], {}, str(tmp_path), advice=hint)
    print_campaign(result, [])
    text = capsys.readouterr().out + screen(print_campaign, result, [])
    assert "to find more" in text
    assert re.findall(r"\b(?:site|episode|strike|struck|route|context)s?\b", text) == []
