"""The key-value store."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from paxos_impl.messages import Command
from paxos_impl.state.kv import MAX_LIST, MAX_TEXT_BYTES, KeyValueStore, problem_with


def run(store: KeyValueStore, f: str, key: str = "k", value: Any = None, expected: Any = None) -> Any:
    return store.execute(Command(1, 1, 1, f, key, value, expected))


def test_unwritten_key_reads_as_none() -> None:
    store = KeyValueStore()
    assert run(store, "read") is None
    run(store, "write", value="a")
    assert run(store, "read") == "a"
    run(store, "delete", value="d1")
    assert run(store, "read") == {"tombstone": "d1"}
    run(store, "append", "l", "x")
    assert run(store, "read", "l") == ["x"]


def test_compare_and_set_returns_the_value_found() -> None:
    store = KeyValueStore()
    assert run(store, "cas", value="a", expected=None) == [True, None]
    assert run(store, "cas", value="b", expected="z") == [False, "a"]
    assert run(store, "cas", value="b", expected="a") == [True, "a"]
    run(store, "delete", value="d")
    assert run(store, "cas", value="c", expected=None) == [False, {"tombstone": "d"}]
    assert run(store, "cas", value="c", expected={"tombstone": "d"}) == [True, {"tombstone": "d"}]


@pytest.mark.parametrize("f", ["write", "cas"])
def test_updating_the_store_does_not_mutate_a_chosen_command(f: str) -> None:
    """The log keeps the command for replicas that missed it. Regression: the store shared a written list with the command,
    so a later append changed the log, and a replica saw two values in one slot."""
    store = KeyValueStore()
    command = Command(1, 1, 1, f, "k", ["a"])
    store.execute(command)
    run(store, "append", value="b")
    assert command.value == ["a"]
    assert run(store, "read") == ["a", "b"]


@pytest.mark.parametrize("f", ["read", "cas"])
def test_updating_the_store_does_not_mutate_an_earlier_result(f: str) -> None:
    """Sessions, snapshots and replies in flight hold the result. Regression: a compare-and-set returned the live list, so a
    retry was answered with a later state."""
    store = KeyValueStore()
    run(store, "append", "l", "x")
    told = run(store, f, "l", value="new", expected="other")
    run(store, "append", "l", "y")
    assert told in (["x"], [False, ["x"]])


def test_full_list_drops_its_oldest_items() -> None:
    store = KeyValueStore()
    lengths = [run(store, "append", "l", number) for number in range(MAX_LIST + 3)]
    assert lengths[-1] == MAX_LIST
    assert run(store, "read", "l")[0] == 3


def test_error_names_an_unknown_function() -> None:
    with pytest.raises(ValueError, match="unknown function 'sum'"):
        run(KeyValueStore(), "sum")


@pytest.mark.parametrize(
    ("f", "value", "problem"),
    [
        ("sum", "1", "unknown function 'sum'; this store knows read, write, cas, delete, append, multi"),
        ("append", ["a"], "the value of a append is a string, not ['a']"),
        ("read", None, None),
        ("append", "a", None),
        ("write", "a" * MAX_TEXT_BYTES, None),
        ("write", "é" * MAX_TEXT_BYTES, "the value of this write has 131072 bytes; at most 65536"),
    ],
)
def test_invalid_command_is_detected_before_execution(f: str, value: Any, problem: str | None) -> None:
    assert problem_with(Command(1, 1, 1, f, "k", value)) == problem


operations = st.tuples(
    st.sampled_from(["read", "write", "cas", "delete", "append"]),
    st.sampled_from(["a", "b"]),
    st.sampled_from(["1", "2", "3"]),
    st.sampled_from([None, "1", "2"]),
)


@given(before=st.lists(operations), after=st.lists(operations))
def test_restored_store_behaves_like_the_original(before: list[Any], after: list[Any]) -> None:
    original, restored = KeyValueStore(), KeyValueStore()
    run(restored, "write", "left over", "x")
    for operation in before:
        run(original, *operation)
    restored.restore({key: list(v) if isinstance(v, list) else v for key, v in original.snapshot().items()})
    assert [run(original, *operation) for operation in after] == [run(restored, *operation) for operation in after]
    assert original.snapshot() == restored.snapshot()
