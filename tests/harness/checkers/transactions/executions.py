"""Random small executions of transactions, and the slow but obvious way to judge them at each level."""

import itertools
import random
from collections.abc import Iterator, Sequence
from typing import Any

from harness.checkers.linearizability.history import NEVER, UNKNOWN, Op

State = dict[Any, Any]


def apply(state: State, steps: Sequence[tuple[Any, ...]]) -> tuple[State, bool]:
    """The state after a transaction that begins in this one, and whether its reads are right."""
    state = dict(state)
    right = True
    for f, key, value in steps:
        if f == "append":
            state[key] = (*(state.get(key) or ()), value)
        elif f == "w":
            state[key] = value
        elif value is not UNKNOWN and state.get(key) != value:
            right = False
    return state, right


def steps_of(op: Op) -> tuple[tuple[Any, ...], ...]:
    if op.pending:
        return tuple((f, key, UNKNOWN if f == "r" else value) for f, key, value in op.value)
    return op.result


def choices(ops: Sequence[Op]) -> Iterator[list[Op]]:
    """All that completed, with every choice of the others."""
    pending = [op for op in ops if op.pending]
    for count in range(len(pending) + 1):
        for some in itertools.combinations(pending, count):
            yield [op for op in ops if not op.pending or op in some]


def serializable(ops: Sequence[Op], first: State, *, strict: bool) -> bool:
    for chosen in choices(ops):
        for order in itertools.permutations(chosen):
            if strict and any(later.ret < op.call for at, op in enumerate(order) for later in order[at + 1 :]):
                continue
            state = first
            for op in order:
                state, right = apply(state, steps_of(op))
                if not right:
                    break
            else:
                return True
    return False


def snapshot_isolated(ops: Sequence[Op], first: State) -> bool:
    """Some order of starts and commits: each reads what stood at its start, and of two that write a key one ends before the
    other starts."""

    def go(state: State, waiting: list[Op], running: list[tuple[Op, State, frozenset[Any]]]) -> bool:
        if not waiting and not running:
            return True
        for at, op in enumerate(waiting):
            if apply(state, steps_of(op))[1] and go(
                state, waiting[:at] + waiting[at + 1 :], [*running, (op, state, frozenset())]
            ):
                return True
        for at, (op, seen, changed) in enumerate(running):
            written = {key for f, key, _ in steps_of(op) if f != "r"}
            if written & changed:
                continue
            after = dict(state)
            made = apply(seen, steps_of(op))[0]
            for key in written:
                after[key] = made[key]
            others = [(other, begun, gone | written) for other, begun, gone in running[:at] + running[at + 1 :]]
            if go(after, waiting, others):
                return True
        return False

    return any(go(first, chosen, []) for chosen in choices(ops))


def reads(op: Op) -> Iterator[tuple[Any, Any, tuple[Any, ...]]]:
    """Every read: its key, its result, and what the transaction had written to the key before."""
    steps = steps_of(op)
    for at, (f, key, value) in enumerate(steps):
        if f == "r" and value is not UNKNOWN:
            yield key, value, tuple(step[2] for step in steps[:at] if step[0] != "r" and step[1] == key)


def read_committed(ops: Sequence[Op], first: State) -> bool:
    """In some commit order, every read returns an earlier committed state or the transaction's own writes.

    A list that ends in the transaction's own appends must also be a prefix of the final list.
    """

    def explained(key: Any, value: Any, own: tuple[Any, ...], earlier: list[State], last: State) -> bool:
        if isinstance(value, tuple):
            if last.get(key, ())[: len(value)] != value:
                return False
            while value and value[-1] in own:
                value = value[:-1]
            value = value or None
        elif value in own and not isinstance(last.get(key), tuple):
            return True
        return any(state.get(key) == value for state in earlier)

    for chosen in choices(ops):
        for order in itertools.permutations(chosen):
            states = [first]
            for op in order:
                states.append(apply(states[-1], steps_of(op))[0])
            if all(explained(*read, states[: at + 1], states[-1]) for at, op in enumerate(order) for read in reads(op)):
                return True
    return serializable(ops, first, strict=False)  # with repeated values, its own appends cannot be recognised


def read_uncommitted(ops: Sequence[Op], failed: Sequence[Op], first: State) -> bool:
    """Every value read was written by someone, and the committed writes have an order that all reads agree with."""

    def written(some: Sequence[Op]) -> set[tuple[Any, Any]]:
        return {(key, value) for op in some for f, key, value in op.value if f != "r"}

    if serializable(ops, first, strict=False):  # the rules below assume that values are unique
        return True
    done = [op for op in ops if not op.pending]
    anyone, committed = written([*ops, *failed]), written(done)
    lists = []
    for key, value, _ in (read for op in done for read in reads(op)):
        if isinstance(value, tuple) or isinstance(first.get(key), tuple):
            start, value = first.get(key, ()), value or ()
            if value[: len(start)] != start or len(set(value)) < len(value):
                return False
            if any((key, element) not in anyone for element in value[len(start) :]):
                return False
            lists.append((key, (*start, *(element for element in value if (key, element) in committed))))
        elif value != first.get(key) and (key, value) not in anyone:
            return False
    for order in itertools.permutations(done):
        state = first
        for op in order:
            state = apply(state, op.result)[0]
        overwrites_later = any(
            overwritten(op) & written(order[at + 1 :]) - written(order[: at + 1]) - first.items()
            for at, op in enumerate(order)
        )
        if not overwrites_later and all(state.get(key, ())[: len(value)] == value for key, value in lists):
            return True
    return False


def overwritten(op: Op) -> set[tuple[Any, Any]]:
    """The values of other transactions that it read last before each of its writes to a register."""
    last: State = {}
    own, found = set(), set()
    for f, key, value in op.result:
        if f == "r" and (key, value) not in own:
            last[key] = value
        elif f == "w":
            own.add((key, value))
            found |= {(key, last[key])} if key in last else set()
    return found


class Executions:
    """Random transactions with stale, dirty, intermediate and garbage reads, so that each level holds in some histories."""

    def __init__(self, seed: int, write: str, *, repeats: bool = False) -> None:
        self.draw = random.Random(seed)
        self.write, self.repeats = write, repeats

    def next(self, most: int = 4) -> tuple[list[Op], list[Op], State]:
        """The transactions that may have committed, those that aborted, and the initial state."""
        draw = self.draw
        first: State = draw.choice([{}, {}, {"x": 0 if self.write == "w" else (0,)}])
        stale, wild = draw.choice([0.0, 0.2, 0.5]), draw.choice([0.0, 0.0, 0.15])
        states = [first]
        versions: State = {key: [first.get(key), None, 99 if self.write == "w" else (99,)] for key in "xy"}
        ops: list[Op] = []
        failed: list[Op] = []
        values = (draw.randrange(1, 4) if self.repeats else value for value in itertools.count(1))
        clock = 0
        for number in range(draw.randrange(2, most + 1)):
            kinds = [draw.choice(["r", self.write]) for _ in range(draw.randrange(1, 5))]
            steps = [(f, draw.choice("xy"), None if f == "r" else next(values)) for f in kinds]
            state = draw.choice(states) if draw.random() < stale else states[-1]
            answered = []
            for f, key, value in steps:
                state = apply(state, [(f, key, value)])[0]
                versions[key].append(state.get(key))
                answered.append((f, key, state.get(key) if f == "r" else value))
            call = clock + draw.randrange(4)
            clock += draw.choice([0, 1, 3])
            op = Op(number, number, "txn", None, tuple(steps), tuple(answered), call, call + draw.randrange(1, 6))
            fate = draw.random()
            (failed if fate < 0.1 else ops).append(op)
            if fate > 0.15:
                states.append(apply(states[-1], steps)[0])
            if 0.1 <= fate < 0.25:
                op.ret, op.result = NEVER, UNKNOWN
        for op in ops:
            if not op.pending:
                op.result = tuple(
                    (f, key, draw.choice(versions[key]) if f == "r" and draw.random() < 2 * wild else value)
                    for f, key, value in op.result
                )
        return ops, failed, first


def snapshot_database(seed: int, count: int, clients: int = 10, keys: int = 8) -> list[Op]:
    """A long history of a correct database with snapshot isolation, where the first committer wins."""
    draw = random.Random(seed)
    state: State = {}
    running: dict[int, tuple[Op, State]] = {}
    ops: list[Op] = []
    values = itertools.count(1)
    for clock in itertools.count():
        client = draw.randrange(clients)
        if client in running:
            op, view = running.pop(client)
            writes = {key: value for f, key, value in op.value if f == "w"}
            if all(state.get(key) == view.get(key) for key in writes):
                state = state | writes
                op.ret = clock + draw.randrange(10)
                ops.append(op)
                if len(ops) == count:
                    break
            continue
        steps, view = [], dict(state)
        for _ in range(draw.randrange(1, 5)):
            f, key = draw.choice("rw"), draw.randrange(keys)
            if f == "w":
                view[key] = next(values)
            steps.append((f, key, view.get(key)))
        running[client] = Op(clock, clock, "txn", None, tuple(steps), tuple(steps), clock - draw.randrange(10)), state
    return sorted(ops, key=lambda op: op.call)
