"""Whatever a command raises or returns, it ends with a result that all replicas share."""

import asyncio
import signal
import sys
from dataclasses import dataclass
from functools import reduce

import pytest

from paxos_impl import CommandFailed, StateMachine
from paxos_impl.library.old_meanings import meaning_of
from tests.paxos_impl.library.one_store import OneStore


@dataclass(frozen=True)
class Box:
    content: object


class Unprintable(Exception):
    def __str__(self):
        sys.exit()


def with_apply(action):
    class Dispatching(StateMachine):
        unused: int = 0

        def apply(self, operation):
            return action()

    return OneStore(Dispatching)


def with_method(action):
    class Typed(StateMachine):
        def run(self):
            return action()

    return OneStore(Typed)


def throw(error):
    raise error


def cycle():
    items = []
    items.append(items)
    return items


def recurse():
    recurse()


ACTIONS = {
    "exit": sys.exit,
    "interrupt": lambda: throw(KeyboardInterrupt()),
    "cancelled": lambda: throw(asyncio.CancelledError()),
    "unprintable": lambda: throw(Unprintable(object(), cycle())),
    "surrogate": lambda: throw(OSError(2, "\ud800")),
    "memory": lambda: [0] * 2**62,
    "recursion": recurse,
    "cycle": cycle,
    "deep": lambda: reduce(lambda inner, _: [inner], range(850), []),
    "huge": lambda: [[0] * 10**5] * 10**5,
    "record as key": lambda: {Box(1): 2},
    "object": object,
}


@pytest.mark.parametrize("make", [with_apply, with_method])
@pytest.mark.parametrize("name", ACTIONS)
def test_command_fails_alone(make, name):
    with pytest.raises(CommandFailed) as caught:
        make(ACTIONS[name]).call("run")
    assert "run" in str(caught.value)
    assert not isinstance(caught.value, SystemExit | KeyboardInterrupt | asyncio.CancelledError)


@pytest.mark.parametrize("make", [with_apply, with_method])
@pytest.mark.parametrize(
    "handler", [lambda *_: sys.exit(0), lambda number, frame: sys.exit(0), signal.default_int_handler]
)
def test_signal_during_a_command_stops_the_node(make, handler):
    machine = make(lambda: signal.raise_signal(signal.SIGUSR1))
    previous = signal.signal(signal.SIGUSR1, handler)
    try:
        with pytest.raises((SystemExit, KeyboardInterrupt)):
            machine.call("run")
    finally:
        signal.signal(signal.SIGUSR1, previous)


@pytest.mark.parametrize(
    "wrap", [lambda one: one, lambda one: {1: [Box(one)]}, lambda one: {one: 1}, lambda one: {one, None, "a"}]
)
def test_equal_sets_give_equal_results(wrap):
    one, other = frozenset([0, 8, 16]), frozenset([16, 8, 0])
    assert list(one) != list(other)
    assert with_apply(lambda: wrap(one)).call("run") == with_apply(lambda: wrap(other)).call("run")


def test_numbers_keep_their_order_beside_nodes_of_the_first_release():
    machine = with_apply(lambda: [{8, 1}, set("badcfe")])
    machine.store.meaning = meaning_of(0, "")
    assert machine.call("run") == [[8, 1], list("abcdef")]
