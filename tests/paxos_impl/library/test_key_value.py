"""The public key-value store shows no tombstones, and drops no values."""

import pytest

from paxos_impl import CommandFailed, KeyValueStore
from paxos_impl.library.old_meanings import meaning_of
from paxos_impl.state.kv import MAX_LIST
from tests.paxos_impl.library.one_store import OneStore


@pytest.fixture
def values():
    made = OneStore(KeyValueStore)
    made.store.machine.write("full", ["old"] * MAX_LIST)
    made.call("delete", "gone")
    return made


def test_deleted_key_is_like_a_new_one(values):
    assert values.call("read", "gone") is None
    assert values.call("multi", [["is", "gone", None]], [["read", "gone", None]], []) == [True, [None]]
    assert values.call("multi", [["not", "gone", None]], [["write", "gone", "x"]], []) == [False, []]
    assert values.call("cas", "gone", "other", "back") == [False, None]
    assert values.call("cas", "gone", None, "back") == [True, None]


@pytest.mark.parametrize(
    "command", [("append", "full", "new"), ("multi", [], [["write", "k", "v"], ["append", "full", "new"]], [])]
)
def test_append_to_a_full_list_changes_nothing(values, command):
    before = values.store.snapshot()
    with pytest.raises(CommandFailed, match="1,000"):
        values.call(*command)
    assert values.store.snapshot() == before


def test_log_of_the_first_release_keeps_its_results(values):
    values.store.meaning = meaning_of(0, "")
    assert values.call("append", "full", "new") == MAX_LIST
    assert values.call("cas", "gone", None, "back") == [False, {"tombstone": None}]


def test_calls_during_a_snapshot_in_pieces_are_kept_but_are_not_in_it(values):
    values.call("write", "key", "before")
    frozen = values.store.freeze()
    assert values.call("cas", "key", "before", "during")[0]
    assert values.call("read", "gone") is None
    assert frozen["key"] == "before"
    values.store.thaw()
    assert values.restarted_as(KeyValueStore).call("read", "key") == "during"
