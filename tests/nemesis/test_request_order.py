"""Which of an application's requests is struck first."""

import random

import pytest

from nemesis.aim import REQUEST_WAYS
from nemesis.request_steps import RequestSighting, RequestStep
from nemesis.storm.dice import Dice
from nemesis.storm.knowledge import Knowledge
from nemesis.storm.memory import Memory
from nemesis.storm.offer import Offer
from nemesis.storm.scene import Cluster, Scene
from nemesis.storm.table.counts import Table
from nemesis.storm.table.request_rows import RequestRows
from nemesis.storm.table.requests import most_urgent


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
