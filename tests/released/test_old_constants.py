"""Constants that have moved or been renamed can still be read and patched under their old names."""

import pickle
from importlib import import_module
from unittest import mock

import pytest


@pytest.mark.parametrize(
    ("old", "user", "new"),
    [
        ("paxos_impl.proposer.FLIGHT_BYTES", "paxos_impl.timing.interface", "FLIGHT_BYTES"),
        ("paxos_impl.snapshots.PIECES_PAUSE_NS", "paxos_impl.learning.snapshots", "PIECES_PAUSE_NS"),
        ("paxos_impl.learner.PAGES_ON_THE_WAY", "paxos_impl.learning.fetcher", "PAGES_IN_FLIGHT"),
        ("paxos_impl.marker.MOST_LINES", "paxos_impl.marker", "MAX_LINES"),
    ],
)
def test_patching_an_old_constant_reaches_the_code_that_uses_it(old, user, new):
    values = vars(import_module(user))
    before = values[new]
    with mock.patch(old, 1):
        assert values[new] == 1
    assert values[new] == before
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(old, 2)
        assert values[new] == 2
    assert values[new] == before


def test_module_with_old_constants_is_pickled_by_name():
    module = import_module("paxos_impl.proposer")
    assert pickle.loads(pickle.dumps(module)) is module


def test_bugs_that_cannot_be_planted_are_still_listed():
    from paxos_impl.mutants.waiting import WAITING

    assert " ".join(one.id for one in WAITING) == "A14 L06 E12 C08 S01 S12 M03 M05 M08 T02 T05"
