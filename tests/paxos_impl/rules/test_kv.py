"""What the store's commands do, and which of them it refuses."""

import pytest

from paxos_impl.extensions.multi_op import MAX_OPERAND, MAX_PARTS
from paxos_impl.messages import Command
from paxos_impl.state.kv import MAX_LIST, MAX_TEXT_BYTES, KeyValueStore, problem_with

LONGEST = "x" * MAX_TEXT_BYTES
WIDEST = "\U0001f600" * (MAX_TEXT_BYTES // 4)
READ = ["read", "key", None]
TEST = ["is", "key", None]


def command(f="cas", key="key", value=None, expected=None):
    return Command(1, 1, 1, f, key, value, expected)


def multi(guard=(), then=(), otherwise=()):
    return command("multi", "", [then, otherwise], guard)


@pytest.mark.parametrize(
    ("valid", "invalid"),
    [
        (command("read"), command("add")),
        (command(key=""), command(key=1)),
        (command(value="a"), command(value=["a"])),
        (command(key=LONGEST), command(key=LONGEST + "x")),
        (command(value=WIDEST), command(value=WIDEST + "x")),
        (command(expected=1), command(expected=b"a")),
        (command(expected=[LONGEST, None]), command(expected=[LONGEST, "x"])),
        (command(expected=["a"] * MAX_LIST), command(expected=["a"] * (MAX_LIST + 1))),
        (command(expected=("a",)), command(expected=["a", ["a"]])),
        (command(expected={"tombstone": None}), command(expected={"tombstone": []})),
        (command(expected={"tombstone": "a"}), command(expected={"tombstone": "a", "more": "a"})),
        (command(expected={"tombstone": LONGEST}), command(expected={"tombstone": LONGEST + "x"})),
        (multi(), multi(guard=None)),
        (multi(), multi(otherwise=None)),
        (multi(), command("multi", expected=[])),
        (multi(), command("multi", value=[[]], expected=[])),
        (multi([TEST], [READ] * (MAX_PARTS - 1)), multi([TEST], [READ] * (MAX_PARTS - 1), [READ])),
        (multi([TEST]), multi([READ])),
        (multi([TEST]), multi([3])),
        (multi([TEST]), multi([[*TEST, None]])),
        (multi(), command("multi", value=[[], [], []], expected=[])),
        (command(expected=[]), command(expected={})),
        (multi([TEST]), multi([TEST[:2]])),
        (multi([TEST]), multi([["is", 1, None]])),
        (multi(otherwise=[READ]), multi(otherwise=[TEST])),
        (multi([["epoch", "", 0]]), multi([["epoch", "", -1]])),
        (multi([["epoch", "", 1]]), multi([["epoch", "", None]])),
        (multi([["at-least", "", MAX_OPERAND]]), multi([["at-least", "", "1"]])),
        (multi(then=[["add", "", -MAX_OPERAND]]), multi(then=[["add", "", -MAX_OPERAND - 1]])),
        (multi([["is", "", 1], ["not", "", 1]]), multi(then=[["write", "", 1]])),
        (multi(then=[["write", "", "a"]]), multi(then=[["write", "", ["a"]]])),
        (multi(then=[["write", "", "a"]]), multi(then=[["write", "", LONGEST + "x"]])),
    ],
)
def test_limits_of_a_valid_command(valid, invalid):
    assert problem_with(valid) is None
    assert problem_with(invalid)


@pytest.mark.parametrize(
    "call",
    [
        ("write", "key"),
        ("write", "key", "a", "b"),
        ("write", b"key", "a"),
        ("write", "key", ["a"]),
        ("write", WIDEST + "x", "a"),
        ("write", "", WIDEST + "x"),
        ("add", "key", "a"),
    ],
)
def test_invalid_call_changes_nothing(call):
    store = KeyValueStore()
    with pytest.raises(ValueError, match=r"no such command|is a string|at most"):
        store.apply(*call)
    assert not store.data


def test_unknown_function_is_not_executed():
    with pytest.raises(ValueError, match="unknown function"):
        KeyValueStore().execute(command("add", value=1))


@pytest.mark.parametrize(
    ("call", "result", "after"),
    [
        (("read", "key"), "old", "old"),
        (("write", "key", "new"), None, "new"),
        (("write", "key", None), None, None),
        (("cas", "key", "old", "new"), [True, "old"], "new"),
        (("cas", "key", None, "new"), [False, "old"], "old"),
        (("delete", "key"), None, {"tombstone": None}),
        (("append", "key", "new"), 1, ["new"]),
        (("multi", [], [["add", "key", 2], ["add", "key", 3], READ], []), [True, [2, 5, 5]], 5),
        (("multi", [TEST], [READ], [["delete", "key", "id"]]), [False, [None]], {"tombstone": "id"}),
    ],
)
def test_result_and_effect(call, result, after):
    store = KeyValueStore()
    store.write("key", "old")
    assert store.apply(*call) == result
    assert store.data == {"key": after}


@pytest.mark.parametrize(
    ("test", "holds_for"), [("is", [5]), ("not", [4, 6]), ("at-least", [4, 5]), ("epoch", [4, 5, 6])]
)
def test_guard_needs_each_of_its_tests(test, holds_for):
    store = KeyValueStore()
    store.add("number", 5)
    for operand in (4, 5, 6):
        assert store.execute(multi([TEST, [test, "number", operand]])) == [operand in holds_for, []]


def test_lists_are_bounded_and_never_shared():
    store = KeyValueStore()
    items = list(range(MAX_LIST))
    store.write("key", items)
    items.clear()
    store.read("key").clear()
    assert store.append("key", MAX_LIST) == MAX_LIST
    assert store.read("key") == list(range(1, MAX_LIST + 1))


def test_frozen_entries_do_not_see_later_writes():
    store = KeyValueStore()
    store.restore({"b": ["1"], "a": "kept"})
    first = store.freeze()
    store.append("b", "2")
    second = store.freeze()
    store.write("b", "3")
    assert (first["b"], second["b"]) == (["1"], ["1", "2"])
    for _ in range(2):
        store.thaw()
        assert type(store.data) is dict
        assert list(store.snapshot().items()) == [("a", "kept"), ("b", "3")]
