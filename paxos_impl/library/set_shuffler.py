"""Gives the sets in a forked replica's state another order than its siblings', as they would have on another machine.

Forked processes share one seed for the hashes of strings. A command that depends on the order of a set would therefore
work in a local cluster, and first fail in production.
"""

import dataclasses
from collections import Counter
from collections.abc import Iterable
from itertools import islice
from typing import Any

from paxos_impl.library.results import has_fixed_hashes
from paxos_impl.library.stores import CallStore, KeyValueCallStore
from paxos_impl.library.values import SCALARS, children
from paxos_impl.messages import Command
from paxos_impl.parts import Parts

FIRST_CALLS = 16
"""Sets are shuffled before so many calls of each operation, and then before calls 32, 64, 128, ..."""
_OPERATIONS_MAX = 256
_CONTAINERS_MAX = 100
_MEMBERS_MAX = 1000
_FILLERS = (8, 32, 128, 512, 2048, 8192)


def with_shuffled_sets(parts: Parts, agent: int) -> Parts:
    """The parts for one agent. Every second one shuffles, so that any two neighbours differ."""

    def make_state(store: Any, max_sessions: int) -> Any:
        if not isinstance(store, KeyValueCallStore):
            store.execute = _Shuffler(store).execute
        return parts.state_machine(store, max_sessions)

    factory: Any = make_state
    return dataclasses.replace(parts, state_machine=factory) if agent % 2 else parts


class _Shuffler:
    def __init__(self, store: CallStore) -> None:
        self._store = store
        self._execute = store.execute
        self._calls: Counter[str] = Counter()

    def execute(self, command: Command) -> list[Any]:
        if command.key in self._calls or len(self._calls) < _OPERATIONS_MAX:
            calls = self._calls[command.key] = self._calls[command.key] + 1
            if calls <= FIRST_CALLS or calls.bit_count() == 1:
                _shuffle_sets_in(self._store.machine)
        return self._execute(command)


def _shuffle_sets_in(machine: object) -> None:
    found: list[Any] = [vars(machine)]
    for value in islice(found, _CONTAINERS_MAX):
        if type(value) is not set:
            inside: Iterable[Any] = value.values() if isinstance(value, dict) else children(value)
            found += [item for item in islice(inside, _CONTAINERS_MAX) if type(item) not in SCALARS]
        elif 1 < len(value) <= _MEMBERS_MAX and not has_fixed_hashes(value):
            _shuffle(value)


def _shuffle(members: set[Any]) -> None:
    """The order follows the size of the hash table, so try larger tables until another member comes first."""
    original = list(members)
    usual_first = next(iter(set(original)))
    for count in _FILLERS:
        fillers = [object() for _ in range(count)]
        members.clear()
        members.update(original, fillers)
        for filler in fillers:
            members.remove(filler)  # one at a time, which never shrinks the table
        if next(iter(members)) is not usual_first:
            return
