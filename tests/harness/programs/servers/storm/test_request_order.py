"""Which of an application's requests is struck first."""

import random

import pytest

from harness.programs.servers.storm.knowledge import Knowledge
from harness.programs.servers.storm.offer import Offer
from harness.programs.servers.storm.scene import Cluster, Scene
from harness.programs.servers.storm.table.request_rows import RequestRows, Watch, is_frequent
from harness.programs.servers.storm.table.requests import most_urgent
from nemesis.search_memory.dice import Dice
from nemesis.search_memory.memory import Memory
from nemesis.search_memory.table.counts import Counts, Table
from nemesis.search_memory.table.summary import summarize
from nemesis.triggers.request_steps import BACKGROUND, RequestSighting, RequestStep
from nemesis.triggers.single_call import REQUEST_WAYS

OFFER = Offer((), roles={"n1": "web", "n2": "worker"}, changes=("send",))
SEND = RequestSighting(0, RequestStep("send", "(start)", "PUSH"), 20, is_reaction=False)


def background(previous, name, times):
    return RequestSighting(1, RequestStep(BACKGROUND, previous, name), times, is_reaction=False)


def surveyed(*surveys):
    knowledge = Knowledge(Memory(table=Table(ways=list(REQUEST_WAYS))))
    rows = RequestRows(knowledge, OFFER.roles)
    for watch, sightings in surveys:
        rows.add_survey(sightings, ["web", "worker"], watch)
    return knowledge, rows


def due_steps(rows):
    return {entry.cell.step for entry in rows.cells() if entry.is_due}


def test_every_request_gets_a_kill_before_any_gets_another_fault():
    jobs = [background("ACK", "POP", 40), background("POP", "ACK", 40), background("*", "SWEEP", 1)]
    knowledge, rows = surveyed((Watch.FULL, [SEND, *jobs]))
    scene = Scene(OFFER, (), Cluster(2, []), knowledge, Dice(random.Random(0).random, None))
    struck = []
    while not summarize(knowledge.known.table).is_first_pass_done:
        entry = most_urgent(scene, rows.cells())
        knowledge.add(Memory(table=Table.of_cell(entry.context, entry.cell, Counts(passed=1))))
        struck.append(entry.cell)
    assert sorted(struck) == sorted([(SEND.step.site, "kill-after"), *((one.step.site, "kill-before") for one in jobs)])


def test_brief_watch_leaves_rare_requests_and_predecessors_to_the_full_one():
    busy = background("ACK", "POP", 4)
    idle = background("POP", "POP", 9)
    sweep = background("*", "SWEEP", 1)
    _, rows = surveyed((Watch.BRIEF, [busy, sweep]))
    assert due_steps(rows) == {busy.step.site}
    assert all(is_frequent(entry) for entry in rows.cells() if entry.is_due)

    _, rows = surveyed((Watch.BRIEF, [busy, sweep]), (Watch.FULL, [busy, idle, sweep]))
    assert due_steps(rows) == {one.step.site for one in (busy, idle, sweep)}


@pytest.mark.parametrize("seed", range(5))
def test_request_that_was_seen_once_is_listed_but_comes_after_the_usual_one(seed):
    draw = random.Random(seed)
    steps = [RequestStep("send", "(start)", f"SET {key}") for key in "abcdef"]
    usual = draw.choice(steps)
    offer = Offer((), roles={"n1": "web"}, changes=("send",))
    knowledge = Knowledge(Memory(table=Table(ways=list(REQUEST_WAYS))))
    rows = RequestRows(knowledge, offer.roles)
    sightings = [RequestSighting(0, step, 20 if step == usual else 1, is_reaction=False) for step in steps]
    rows.add_survey(sightings, ["web"])

    scene = Scene(offer, (), Cluster(1, []), knowledge, Dice(draw.random, None))
    assert {entry.cell.step for entry in rows.cells() if entry.is_due} == {step.site for step in steps}
    assert most_urgent(scene, rows.cells()).cell.step == usual.site
