"""A careless user with a real cluster: each acknowledged command survives, or the step is refused and changes nothing."""

import dataclasses
import datetime
import shutil
import tempfile
from collections import Counter
from decimal import Decimal
from functools import partial
from pathlib import Path
from uuid import UUID

import pytest
from hypothesis import Phase, seed, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test

from paxos_impl import Cluster, KeyValueStore, Settings, SetupError, StateMachine, backup_directory, read_only, restore
from tests.any_text import any_text

pytestmark = pytest.mark.filterwarnings("ignore:the log was kept.*Book.notes")

NODES = ("r0", "r1", "r2")
OUTCOMES = {"upgrade", "restore", "another class", "changed code", "swapped directories", "old copy"}
"""The steps that must have succeeded, and the mistakes that must have been refused."""


@dataclasses.dataclass(frozen=True)
class Entry:
    id: UUID
    amount: Decimal
    day: datetime.date
    tags: frozenset[str]
    count: int


class Book(StateMachine):
    entries: list[Entry] = []  # noqa: RUF012
    fees: int = 0
    notes: list = []  # noqa: RUF012 (too vague: a snapshot cannot restore a Decimal in it)

    def enter(self, entry: Entry) -> None:
        """It returns nothing, so only the state shows that its code has changed."""
        self.entries.append(entry)
        self.fees += self._fee()

    def note(self, amount: Decimal) -> None:
        self.notes.append(amount)

    def clear_notes(self) -> None:
        self.notes.clear()

    @read_only
    def content(self) -> tuple[list[Entry], int, str]:
        return self.entries, self.fees, repr(self.notes)

    def _fee(self):
        return self.cluster_version


ENTRIES = st.builds(
    Entry,
    id=st.uuids(),
    amount=st.decimals(allow_nan=False),
    day=st.dates(),
    tags=st.frozensets(any_text(max_size=3), max_size=3),
    count=st.integers(-(2**80), 2**80),
)


def files_in(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


class CarelessUser(RuleBasedStateMachine):
    def __init__(self, root, seen):
        super().__init__()
        self.root = Path(tempfile.mkdtemp(dir=root))
        self.seen = seen
        self.directory = self.new_path()
        self.machine = Book
        self.entries = []
        self.fees = 0
        self.notes = []
        self.cluster = None

    def new_path(self):
        return Path(tempfile.mkdtemp(dir=self.root), "data")

    def edited(self, name="", **members):
        return type(name or self.machine.__name__, (self.machine,), {"__module__": __name__, **members})

    def start(self, machine=None):
        self.cluster = Cluster(machine or self.machine, directory=self.directory, settings=self.tuning)
        self.client = self.cluster.client(timeout_s=60)

    def stop(self, *, kill=False):
        self.client.close()
        if kill:
            for node in NODES:
                self.cluster.kill(node)
        self.cluster.close()

    def try_mistake(self, name, machine=None):
        """Start the stopped cluster. That must be refused or harmless."""
        before = files_in(self.directory)
        try:
            self.start(machine)
        except SetupError:
            assert files_in(self.directory) == before
            self.seen[name] += 1
        else:
            self.nothing_is_lost()
            self.stop()

    def teardown(self):
        if self.cluster is not None:
            self.cluster.close()

    @initialize(snapshot_every=st.sampled_from([5000, 3]), entry=ENTRIES)
    def create(self, snapshot_every, entry):
        self.tuning = Settings(election_timeout_s=0.15, heartbeat_s=0.02, snapshot_every=snapshot_every)
        self.start()
        self.enter([entry])

    @invariant()
    def nothing_is_lost(self):
        assert self.client.call("content") == (self.entries, self.fees, repr(self.notes))

    @rule(entries=st.lists(ENTRIES, min_size=1, max_size=5))
    def enter(self, entries):
        for entry in entries:
            self.client.call("enter", entry)
            self.entries.append(entry)
            _, fees, _ = self.client.call("content")
            assert 1 <= fees - self.fees <= self.machine.code_version  # an upgrade takes effect a little later
            self.fees = fees

    @rule(amounts=st.lists(st.decimals(allow_nan=False), max_size=5))
    def replace_notes(self, amounts):
        self.client.call("clear_notes")
        for amount in amounts:
            self.client.call("note", amount)
        self.notes = amounts

    @rule(node=st.sampled_from(NODES))
    def restart_node(self, node):
        self.cluster.restart(node)

    @rule(kill=st.booleans(), renames=st.booleans())
    def upgrade(self, kill, renames):
        self.stop(kill=kill)
        if kill and not renames:  # a higher version needs a clean stop
            self.start()
            self.nothing_is_lost()
            self.stop()
        name = self.machine.__name__
        if renames:
            self.machine = self.edited(f"New{name}", former_names=(*self.machine.former_names, name))
        else:
            self.machine = self.edited(code_version=self.machine.code_version + 1)
        self.start()
        self.seen["upgrade"] += 1

    @rule(entry=ENTRIES)
    def start_wrong_code(self, entry):
        self.enter([entry])
        self.stop()
        self.try_mistake("another class", KeyValueStore)
        self.try_mistake("changed code", self.edited(_fee=lambda _: 100))
        self.start()

    @rule(is_live=st.booleans())
    def move_to_backup(self, is_live):
        backup = self.new_path()
        if is_live:
            self.cluster.backup(backup)
        self.stop(kill=True)
        if not is_live:
            backup_directory(self.directory, backup)
        self.directory = self.new_path()
        restore(backup, self.directory, nodes=3)
        self.start()
        self.seen["restore"] += 1

    @rule(nodes=st.permutations(NODES))
    def swap_directories(self, nodes):
        one, other, _ = (self.directory / node for node in nodes)
        self.stop()
        self.exchange(one, other)
        self.try_mistake("swapped directories")
        self.exchange(one, other)
        self.start()

    @rule(nodes=st.lists(st.sampled_from(NODES), min_size=1, max_size=2, unique=True), entry=ENTRIES)
    def bring_back_old_copies(self, nodes, entry):
        self.stop()
        copy = shutil.copytree(self.directory, self.new_path())
        self.start()
        self.enter([entry])
        self.stop()
        for node in nodes:
            self.exchange(self.directory / node, copy / node)
        self.try_mistake("old copy")
        for node in nodes:
            self.exchange(self.directory / node, copy / node)
        self.start()

    def exchange(self, one, other):
        aside = one.rename(self.new_path())
        other.rename(one)
        aside.rename(other)


@pytest.mark.slow
def test_acknowledged_commands_survive_each_careless_step(tmp_path):
    entry = Entry(UUID(int=1), Decimal("0.10"), datetime.date(2024, 2, 29), frozenset("ab"), 2**80)
    seen = Counter()
    user = CarelessUser(tmp_path, seen)
    steps = (
        partial(user.create, snapshot_every=5000, entry=entry),
        partial(user.start_wrong_code, entry),
        partial(user.swap_directories, NODES),
        partial(user.bring_back_old_copies, ["r1"], entry),
        partial(user.upgrade, kill=True, renames=False),
        partial(user.replace_notes, [Decimal("1.50")]),
        partial(user.restart_node, "r0"),
        partial(user.move_to_backup, is_live=False),
    )
    try:
        for step in steps:
            step()
            user.nothing_is_lost()
    finally:
        user.teardown()
    assert set(seen) == OUTCOMES


@pytest.mark.nightly
@pytest.mark.parametrize("number", range(1, 5))
def test_acknowledged_commands_survive_a_careless_user(tmp_path, number):
    seen = Counter()
    limits = settings(max_examples=50, stateful_step_count=12, phases=[Phase.generate])
    run_state_machine_as_test(seed(number)(lambda: CarelessUser(tmp_path, seen)), settings=limits)
    assert set(seen) == OUTCOMES
