"""The speed of the checkers: ``python benchmarks/checkers.py [--quick]``.

Each figure is the best of a few runs on one core, without the time to generate the history. Memory is the peak so far.
Porcupine's figures (commit 55508eb, Go 1.27) were measured separately, on the same kinds of history and on two cores.
They appear only in rows that time the whole command, including start-up and reading the file.
"""

import itertools
import random
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import click
import numpy as np
from numpy.typing import NDArray
from rich.console import Console
from rich.table import Table

from harness.checkers.agreement import LearnedValues
from harness.checkers.linearizability.check import check
from harness.checkers.linearizability.history import NEVER, UNKNOWN, History, Op
from harness.checkers.linearizability.models import CasRegister
from harness.checkers.linearizability.zones import CAS, READ, WRITE, Columns, check_columns
from harness.foreign.histories.export import write_edn, write_native
from harness.foreign.histories.reader import read_history
from harness.paxos.oracles.all_oracles import OnlineOracles
from harness.record.rows import Command, Operation, RowWriter, read_rows

Ints = NDArray[np.int64]
NONE = -1
"""In an array of positions or value ids: there is none."""

# -- the histories to check


def columns(operations: int, keys: int, clients: int, *, cas: bool = False, seed: int = 1) -> Columns:
    """A linearizable history of registers, in which every written value is unique.

    Each operation takes effect at a random time between its call and its return, and finds the value of that time.
    """
    rng = np.random.default_rng(seed)
    # A row for each client: call, return, call, return, … All gaps are alike, so half of the clients are in flight.
    times = rng.exponential(1000.0, (clients, 2 * (operations // clients))).cumsum(axis=1).astype(np.int64) * 64
    call = times[:, 0::2].ravel()
    ret = times[:, 1::2].ravel()
    count = len(call)
    effect_time = call + (rng.random(count) * (ret - call)).astype(np.int64)
    key = rng.integers(0, keys, count)
    kind = np.where(rng.random(count) < 0.5, WRITE, READ).astype(np.int8)
    if cas:
        kind[(kind == WRITE) & (rng.random(count) < 0.5)] = CAS

    order = np.lexsort((effect_time, key))  # by key, and then by time
    writes = kind[order] != READ
    written, found = _value_ids(key[order], writes, keys)
    value = np.empty(count, np.int64)
    value[order] = np.where(writes, written, found)
    expected = np.empty(count, np.int64)
    expected[order] = np.where(kind[order] == CAS, found, NONE)
    key_of_value = np.concatenate((np.arange(keys), key[order][writes]))
    is_initial = np.arange(len(key_of_value)) < keys
    return Columns(kind, cluster=value, source=expected, call=call, ret=ret, key_of=key_of_value, initial=is_initial)


def _value_ids(key: Ints, writes: NDArray[np.bool_], keys: int) -> tuple[Ints, Ints]:
    """The value that each operation writes, and the one that it finds. The operations are sorted by key and time.

    The initial value of key k has the id k, and each write takes the next free id. With two keys::

        key      0     0    0    1     1
        writes   no    yes  yes  no    yes
        written  NONE  2    3    NONE  4
        found    0     0    2    1     1
    """
    written = np.where(writes, keys - 1 + np.cumsum(writes), NONE)
    latest_write = np.maximum.accumulate(np.where(writes, np.arange(len(key)), NONE))
    previous_write = np.concatenate(([NONE], latest_write[:-1]))
    key_was_written = (previous_write != NONE) & (key[previous_write] == key)
    found = np.where(key_was_written, written[previous_write], key)
    return written, found


def operations(source: Columns) -> list[Op]:
    """Convert the columns to operations on a register."""
    order = np.argsort(source.call)
    names = {READ: "read", WRITE: "write", CAS: "cas"}
    found = []
    for index, at in enumerate(order.tolist()):
        kind = int(source.kind[at])
        value = int(source.cluster[at])
        key = int(source.key_of[value])
        value_or_none = None if source.initial[value] else value
        request: Any
        result: Any
        if kind == READ:
            request, result = None, value_or_none
        elif kind == WRITE:
            request, result = value, None
        else:
            origin = int(source.source[at])
            request = (None if source.initial[origin] else origin, value)
            result = (True, None)
        found.append(Op(index, 0, names[kind], key, request, result, int(source.call[at]), int(source.ret[at])))
    return found


def parallel_writes(count: int) -> list[Op]:
    """An illegal history: many concurrent writes, followed by two sequential reads that return different values."""
    ops = [Op(i, i, "write", "k", i, None, i, 1000 + i) for i in range(count)]
    return ops + [
        Op(count + n, 99, "read", "k", None, value, 2000 + 2 * n, 2001 + 2 * n) for n, value in enumerate((1, 2))
    ]


def pending_sets(count: int) -> list[Op]:
    """An illegal history: 1 and 2 are written, many compare-and-sets never return, and then a read returns 1."""
    ops = [Op(0, 0, "write", "k", 1, None, 0, 1), Op(1, 0, "write", "k", 2, None, 2, 3)]
    ops += [Op(2 + i, 2 + i, "cas", "k", (2, 10 + i), UNKNOWN, 4 + i, NEVER) for i in range(count)]
    return [*ops, Op(2 + count, 0, "read", "k", None, 1, 500, 501)]


def ambiguous(seed: int, length: int, clients: int = 5, values: int = 5, crash: float = 0.05) -> list[Op]:
    """A legal history of a compare-and-set register over few values, with clients that crash in the middle.

    At each tick a random client takes its next step: it invokes an operation, that takes effect, or it returns.
    """
    rng = random.Random(seed)
    ops: list[Op] = []
    in_flight: dict[int, Op] = {}  # by client
    process_of = list(range(clients))
    unused_processes = itertools.count(clients)
    register: int | None = None
    clock = 0
    while len(ops) < length or in_flight:
        clock += 1
        client = rng.randrange(clients)
        if client not in in_flight and len(ops) >= length:
            client = rng.choice(list(in_flight))
        op = in_flight.get(client)
        if op is None:
            f, argument = _random_request(rng, values)
            in_flight[client] = Op(len(ops), process_of[client], f, "k", argument, result=UNKNOWN, call=clock)
            ops.append(in_flight[client])
        elif op.result is UNKNOWN:
            op.result, register = _execute(op, register)
        else:
            del in_flight[client]
            if rng.random() < crash:
                op.result = UNKNOWN
                process_of[client] = next(unused_processes)
            else:
                op.ret = clock
    return ops


def _random_request(rng: random.Random, values: int) -> tuple[str, Any]:
    f = rng.choice(["read", "write", "cas"])
    arguments = {"read": None, "write": rng.randrange(values), "cas": (rng.randrange(values), rng.randrange(values))}
    return f, arguments[f]


def _execute(op: Op, register: int | None) -> tuple[Any, int | None]:
    """Returns the operation's result, and the register's new value."""
    if op.f == "read":
        return register, register
    if op.f == "write":
        return None, op.value
    expected, new = op.value
    swapped = register == expected
    result = (swapped, UNKNOWN)  # the client does not learn which value was found
    return result, new if swapped else register


def events(size: int, keys: int) -> Iterator[Operation]:
    """A legal history of registers by ten clients, in the order of time."""
    return as_events(operations(columns(size, keys=keys, clients=10)))


class _Moment(NamedTuple):
    time_ns: int
    is_return: bool
    number: int
    """The operation's position in its list."""


def as_events(ops: list[Op]) -> Iterator[Operation]:
    """Invocations and completions in time order. Each operation goes to an idle client, or else to a new one."""
    calls = [_Moment(op.call, is_return=False, number=number) for number, op in enumerate(ops)]
    returns = [_Moment(op.ret, is_return=True, number=number) for number, op in enumerate(ops) if not op.pending]
    idle_clients = list(range(10))
    new_clients = itertools.count(len(idle_clients))
    client_of: dict[int, int] = {}
    for time_ns, is_return, number in sorted(calls + returns):
        op = ops[number]
        if is_return:
            client = client_of.pop(number)
            idle_clients.append(client)
            yield Operation("ok", time_ns, client, number, op.f, op.key, op.result if op.f == "read" else op.value)
        else:
            client_of[number] = idle_clients.pop() if idle_clients else next(new_clients)
            yield Operation("invoke", time_ns, client_of[number], number, op.f, op.key, op.value)


def appends(size: int) -> Iterator[Operation]:
    """Transactions that append to lists and read them, one after the other."""
    rng = random.Random(3)
    lists: dict[int, list[int]] = {}
    for at in range(size):
        request: list[Any] = []
        response: list[Any] = []
        for step in range(rng.randrange(1, 5)):
            key = at // 1000 * 10 + rng.randrange(10)
            if rng.random() < 0.5:
                request.append([":append", key, 4 * at + step])
                lists.setdefault(key, []).append(4 * at + step)
                response.append(request[-1])
            else:
                request.append([":r", key, None])
                response.append([":r", key, list(lists.get(key, ())) or None])
        yield Operation("invoke", 2 * at, at % 20, at, "txn", "", request)
        yield Operation("ok", 2 * at + 1, at % 20, at, "txn", "", response)


# -- the measurements; each function adds its rows to the table


def best(action: Callable[[], Any], runs: int = 3) -> float:
    """Seconds of the fastest of a few runs."""
    times = []
    for _ in range(runs):
        began = time.process_time()
        action()
        times.append(time.process_time() - began)
    return min(times)


def row(table: Table, what: str, size: int, seconds: float, porcupine: str = "") -> None:
    memory = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1e6
    rate = size / seconds
    table.add_row(
        what,
        f"{size:,}",
        f"{seconds * 1e3:,.2f} ms",
        f"{rate:,.0f}/s",
        f"{memory:.2f} GB",
        porcupine,
    )


def zones_rows(table: Table, size: int) -> None:
    """The fast linearizability checker, for histories whose written values are unique."""
    for keys in (1, 100):
        history = columns(size, keys=keys, clients=10)
        assert check_columns(history).finding is None
        seconds = best(partial(check_columns, history))
        row(table, f"zones, reads and writes, {keys} keys, 10 clients", size, seconds)
    history = columns(size, keys=1, clients=20, cas=True)
    assert check_columns(history).finding is None
    row(table, "zones with compare-and-set, 1 key, 20 clients", size, best(lambda: check_columns(history)))


def hard_rows(table: Table) -> None:
    """Short histories on which a plain search takes exponential time."""
    for what, ops in (
        ("300 operations by 50 clients on one key", operations(columns(300, keys=1, clients=50))),
        ("22 parallel writes, then two reads", parallel_writes(22)),
        ("24 pending compare-and-sets, then a stale read", pending_sets(24)),
    ):
        for engine in ("auto", "search") if len(ops) < 300 else ("auto",):
            history = History(ops)
            row(
                table,
                f"{what} ({engine})",
                len(ops),
                best(partial(check, history, CasRegister(), engine=engine)),
            )


def search_rows(table: Table, size: int) -> None:
    """The general linearizability checker, which searches for a legal order."""
    for keys in (1, 100):
        ops = operations(columns(size, keys=keys, clients=10))
        assert check(History(ops), CasRegister(), engine="search").legal
        row(
            table,
            f"search, {keys} keys, 10 clients",
            len(ops),
            best(partial(check, History(ops), CasRegister(), engine="search"), runs=2),
        )
    ops = ambiguous(seed=5, length=size // 4, clients=20, values=3, crash=0)
    assert check(History(ops), CasRegister()).legal
    what = "search, one key, 20 clients, three values written again and again"
    row(table, what, len(ops), best(partial(check, History(ops), CasRegister()), runs=2))
    histories = [ambiguous(seed, 100 + seed) for seed in range(100)]
    total = sum(len(ops) for ops in histories)
    row(
        table,
        "100 ambiguous histories over five values, crashed clients",
        total,
        best(lambda: [check(History(ops), CasRegister()) for ops in histories], runs=2),
    )


def record_rows(table: Table, size: int) -> None:
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "c.rows"
        writer = RowWriter(path)
        rows: list[Operation] = []
        for i in range(size):
            rows.append(Operation("invoke", i * 1000, i % 16, i, "write", f"k{i % 5}", f"v{i}", i * 1000))
            rows.append(Operation("ok", i * 1000 + 500, i % 16, i, "write", f"k{i % 5}", f"v{i}"))
            if len(rows) >= 1000 or i == size - 1:
                writer.write(rows)
                rows.clear()
        writer.close()
        row(table, "read a stored history", size, best(partial(read_rows, path, Operation)))


def import_rows(table: Table, size: int) -> None:
    history = [
        Operation(type_, i * 1000 + at, i % 10, i, "write", "k", i)  # type: ignore[arg-type]
        for i in range(size)
        for at, type_ in enumerate(("invoke", "ok"))
    ]
    with tempfile.TemporaryDirectory() as folder:
        lines = Path(folder) / "h.jsonl"
        edn = Path(folder) / "h.edn"
        write_native(lines, history)
        write_edn(edn, history, keyed=False)
        row(table, "import native JSON lines", size, best(partial(read_history, lines), runs=2))
        text = edn.read_text().replace(', :key "k"', "")
        edn.write_text(text)
        row(table, "import EDN", size, best(partial(read_history, edn), runs=2))


def cold_start_rows(table: Table, size: int) -> None:
    """The total processor time of ``torture check FILE``, including start-up."""
    with tempfile.TemporaryDirectory() as folder:
        edn = Path(folder) / "h.edn"
        transactions = Path(folder) / "transactions.edn"
        write_edn(edn, events(size, 100))
        write_edn(transactions, appends(size // 10), keyed=False)
        as_jepsen = (
            transactions.read_text().replace('":append"', ":append").replace('":r"', ":r").replace(', :key ""', "")
        )
        transactions.write_text(as_jepsen)
        row(table, "check EDN, cold start", size, command_time(edn))
        row(table, "check transactions of appends (EDN), cold start", size // 10, command_time(transactions))


def porcupine_rows(table: Table, size: int) -> None:
    """The whole command, on the histories that Porcupine was given."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "h.jsonl"
        for what, ops, code, porcupine in (
            ("1 key, 50 clients", operations(columns(300, keys=1, clients=50)), 0, "over 60 s, 3.5 GB"),
            ("22 parallel writes, then two reads", parallel_writes(22), 1, "over 60 s, 1.4 GB"),
            ("24 pending compare-and-sets, then a stale read", pending_sets(24), 1, "over 60 s"),
            ("1 key, 10 clients", operations(columns(size, keys=1, clients=10)), 0, "out of memory at 21 GB"),
            ("100 keys, 10 clients", operations(columns(size, keys=100, clients=10)), 0, "1.5 s"),
        ):
            write_native(path, as_events(ops))
            comparable = len(ops) != size or size == 1_000_000  # Porcupine was not given the shorter ones of --quick
            row(
                table,
                f"check JSON lines, cold start: {what}",
                len(ops),
                command_time(path, code),
                porcupine if comparable else "",
            )


def command_time(path: Path, exit_code: int = 0) -> float:
    """The processor seconds of ``torture check``, the best of two."""
    times = []
    for _ in range(2):
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        done = subprocess.run([sys.executable, "-m", "harness", "check", path], check=False, stdout=subprocess.DEVNULL)
        assert done.returncode == exit_code
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        times.append(after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime)
    return min(times)


def agreement_rows(table: Table, slots: int) -> None:
    def compare() -> None:
        learned: LearnedValues[int, None] = LearnedValues()
        for learner in "abcde":
            for slot in range(slots):
                learned.add(learner, slot, slot, None)

    row(table, "agreement, 5 learners", 5 * slots, best(compare))


def online_rows(table: Table, slots: int) -> None:
    """The Paxos invariants. An event is (node, incarnation, time, kind, ballot, slot, value, extra)."""
    events: list[tuple[Any, ...]] = [(0, 0, 0, "prepare", (1, 0), 1)]
    events += [(agent, 0, 0, "promised", (1, 0)) for agent in range(5)]
    events.append((0, 0, 0, "leader", (1, 0), 1))
    for slot in range(1, slots + 1):
        value = (Command(client=1, seq=slot, session=1, f="write", key="k", value=str(slot)),)
        events.append((0, 0, slot, "propose", (1, 0), slot, value))
        events += [(agent, 0, slot, "accepted", (1, 0), slot, value) for agent in range(5)]
        events += [(agent, 0, slot, "chosen", (1, 0), slot, value) for agent in range(5)]
        events += [(agent, 0, slot, "applied", None, slot, value, [7, []]) for agent in range(5)]

    def feed() -> None:
        oracles = OnlineOracles(frozenset(range(5)), 3)
        for event in events:
            oracles.observe(*event)
        assert not oracles.violations

    row(table, "online invariants (events)", len(events), best(feed))


@click.command()
@click.option("--quick", is_flag=True, help="Smaller sizes: a few seconds in all.")
@click.option("--huge", is_flag=True, help="Also 10,000,000 operations (about 3 GB).")
def main(quick: bool, huge: bool) -> None:
    """Time every checker and print a table."""
    scale = 10 if quick else 1
    table = Table(title="Checkers")
    for name in ("what", "operations", "time", "rate", "memory so far", "Porcupine"):
        table.add_column(name, justify="left" if name == "what" else "right")
    hard_rows(table)
    zones_rows(table, 1_000_000 // scale)
    search_rows(table, 20_000 // scale)
    agreement_rows(table, 100_000 // scale)
    online_rows(table, 20_000 // scale)
    record_rows(table, 1_000_000 // scale)
    import_rows(table, 100_000 // scale)
    cold_start_rows(table, 1_000_000 // scale)
    porcupine_rows(table, 1_000_000 // scale)
    if huge:
        zones_rows(table, 10_000_000)
    Console(width=170).print(table)


if __name__ == "__main__":
    main()
