"""Generated classes and edits: each value keeps its meaning, or the new code is refused."""

import itertools
from collections import Counter
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from unittest.mock import patch

import pytest
from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test

from paxos_impl import NotExecuted
from paxos_impl.library.safety.snapshots import CheckedSnapshots
from paxos_impl.library.stores import HistoryDiffers, StateMachineError
from tests.paxos_impl.library.safety.designs import (
    CONTAINERS,
    DESIGNS,
    KINDS,
    counting_edits,
    meaning_of,
    module_of,
    safe_edits,
    unsafe_edits,
    values_of,
)
from tests.paxos_impl.library.safety.nodes import SECOND_NS, MortalNodes, examine_in_a_millisecond

ALL = (0, 1, 2)
ENDS = st.sampled_from(["stop", "kill"])
REFUSALS = (HistoryDiffers, StateMachineError)


@dataclass
class PlainShop:
    items: list[dict] = field(default_factory=list)
    total: int = 0


class EditingUser(RuleBasedStateMachine):
    def __init__(self, seen, sizes):
        super().__init__()
        self.seen = seen
        self.sizes = sizes
        self.expected = PlainShop()
        self.names = (f"new{number}" for number in itertools.count())

    @initialize(design=DESIGNS, snapshot_every=st.sampled_from([3, 5000]), draw=st.randoms(use_true_random=True))
    def create(self, design, snapshot_every, draw):
        self.draw = draw
        self.design = design
        self.clients = [design]
        self.running = dict.fromkeys(ALL, design)
        self.nodes = MortalNodes(module_of(design).Shop, snapshot_every)
        self.nodes.call("pad", draw.choice(self.sizes))
        self.write()

    def start(self, design, *nodes):
        self.nodes.run(module_of(design).Shop, *nodes)
        self.running |= dict.fromkeys(nodes, design)

    def end(self, how, *nodes):
        self.nodes.settle()
        getattr(self.nodes, how)(*nodes)

    def adopt(self, design, step):
        self.design = design
        self.clients.append(design)
        self.seen[step] += 1

    def write(self, client=None):
        """Any earlier client must be served. The given one, which is ahead of the cluster, may be refused."""
        design = client or self.draw.choice(self.clients)
        module = module_of(design)
        fields = {name: eval(self.draw.choice(values_of(kind)), vars(module)) for name, kind in design.fields}
        item = module.Item(len(self.expected.items), **fields)
        known_class = self.draw.choice([module.Shop, None])
        answer = self.nodes.call_as(known_class, "put", item)
        if not (client and isinstance(answer, NotExecuted)):
            assert not isinstance(answer, Exception)
            assert answer == item or known_class is None
            self.expected.items.append(meaning_of(item, design))
        amounts = [50 if parameter.startswith("plus") else 8 for parameter in design.parameters]
        answer = self.nodes.call_as(known_class, "pay", *amounts)
        if not (client and isinstance(answer, NotExecuted)):
            assert answer is None
            self.expected.total += 42 - self.design.fee

    def counts(self, node):
        machine = self.nodes.learner(node).machine.store.machine
        return [eval(place, {"self": machine}) for place, _ in self.design.counters]

    @invariant()
    def every_replica_equals_the_plain_object(self):
        self.nodes.settle()
        assert not self.nodes.last_words
        assert self.counts(0) == self.counts(1) == self.counts(2)
        for node, design in self.running.items():
            learner = self.nodes.learner(node)
            items, total = learner.machine.store.machine.content()
            defaults = meaning_of(module_of(design).Item(0), design)
            assert [meaning_of(item, design) for item in items] == [defaults | one for one in self.expected.items]
            assert total == self.expected.total
            assert not learner.problems()

    @rule()
    def install_snapshot(self):
        leader = self.nodes.leader()
        self.nodes.cut = {(node, (leader + 1) % 3) for node in ALL}
        self.write()
        self.nodes.cut = set()
        self.nodes.learner((leader + 1) % 3).install(self.nodes.learner(leader).applier.snapshot_content())
        self.seen["installed"] += 1

    @rule(kind=KINDS, how=ENDS, order=st.permutations(ALL), upgraded=st.sampled_from([3, 2, 1]), raises=st.booleans())
    def roll_out_safe_edit(self, kind, how, order, upgraded, raises):
        step, design = self.draw.choice(list(safe_edits(self.design, next(self.names), kind).items()))
        if raises:
            design = replace(design, version=design.version + 1)
        for node in order[:upgraded]:
            self.end(how, node)
            self.start(design, node)
            self.write(design)
            self.install_snapshot()
        if upgraded == len(ALL):
            self.adopt(design, step)
            return
        for node in order[:upgraded]:
            self.end(how, node)
            self.start(self.design, node)
        self.seen["rolled back"] += 1

    @rule(knows_class=st.booleans())
    def send_subclass(self, knows_class):
        module = module_of(self.draw.choice(self.clients))
        special = type(module.Item)("Special", (module.Item,), {})
        try:
            answer = self.nodes.call_as(module.Shop if knows_class else None, "put", special(0))
        except NotExecuted as error:
            answer = error
        assert isinstance(answer, NotExecuted)

    @rule(how=ENDS, order=st.permutations(ALL))
    def roll_out_counter(self, how, order):
        forgotten = self.draw.choice(["version", "version", "condition", None])
        name = next(self.names)
        version = self.design.version + (forgotten != "version")
        edits = counting_edits(replace(self.design, version=version), name, 1 if forgotten else version)
        design = self.draw.choice(edits)
        refusals = self.roll_out_until_trouble(design, how, order)
        stops = self.nodes.last_words
        assert stops.keys() <= {order[0]}, stops
        assert len(refusals | stops) <= bool(forgotten)
        if not (refusals or stops) and self.nodes.learner(0).machine.is_current():
            assert name in self.nodes.events("fields_added")[-1]
            self.adopt(design, "counted")
            return
        assert forgotten
        words = str(refusals | stops or [self.nodes.learner(node).problems() for node in ALL])
        assert name in words
        assert "code_version" in words
        self.seen.update({"stopped": len(stops), "not started": len(refusals), "held": not (refusals or stops)})
        self.go_back(how)

    def roll_out_until_trouble(self, design, how, order):
        """Returns the node that was refused, with the reason."""
        is_examined_rarely = self.draw.random() < 0.5
        for node in order:
            if self.draw.random() < 0.7:
                self.write()
            self.nodes.settle()
            if self.nodes.last_words:
                break
            if self.draw.random() < 0.8:
                self.nodes.learner(node).snapshots.take_snapshot()
            self.end(how, node)
            try:
                self.start(design, node)
            except REFUSALS as refusal:
                return {node: str(refusal)}
            if is_examined_rarely and self.nodes.nodes[node]:
                self.nodes.examine_rarely(node)
        self.nodes.take_snapshots()
        self.nodes.pass_time(SECOND_NS)
        return {}

    def go_back(self, how):
        while outdated := [node for node in ALL if self.running[node] != self.design or not self.nodes.nodes[node]]:
            assert self.nodes.nodes.count(None) <= 1
            node = min(outdated, key=lambda node: self.nodes.nodes[node] is not None)
            if self.nodes.nodes[node]:
                getattr(self.nodes, how)(node)
            self.nodes.last_words.pop(node, None)
            self.start(self.design, node)
            assert node not in self.nodes.last_words

    @rule(is_check_slow=st.booleans())
    def stop_right_after_conversion(self, is_check_slow):
        design = self.with_renamed_attribute(replace(self.design, version=self.design.version + 1))
        self.end("stop", *ALL)
        with patch.object(CheckedSnapshots, "examine") if is_check_slow else nullcontext():
            self.start(design, *ALL)
            self.nodes.stop(*ALL)
        design = replace(design, conversion="")
        self.start(design, *ALL)
        self.adopt(design, "dropped conversion")

    def with_renamed_attribute(self, design):
        name = next(self.names)
        conversion = f"if {design.attribute!r} in snapshot: snapshot[{name!r}] = snapshot.pop({design.attribute!r})"
        return replace(design, attribute=name, conversion=conversion)

    @rule(kind=KINDS, how=ENDS, raises=st.booleans())
    def try_unsafe_edit(self, kind, how, raises):
        step, design = self.draw.choice(list(unsafe_edits(self.design, next(self.names), kind).items()))
        design = replace(design, version=design.version + raises, conversion="")
        self.end(how, *ALL)
        try:
            self.start(design, *ALL)
        except REFUSALS:
            self.seen["refused"] += 1
            self.start(self.design, *ALL)
        else:
            self.adopt(design, step)
        self.write()

    @rule(how=ENDS, renames=st.booleans())
    def upgrade_with_a_stop(self, how, renames):
        old = self.design
        design = replace(old, fee=old.fee + 1, version=old.version + 1)
        design = self.draw.choice([design, *counting_edits(design, next(self.names), 1)])
        if renames:
            design = self.with_renamed_attribute(design)
        self.write()
        self.end(how, *ALL)
        try:
            self.start(design, *ALL)
        except REFUSALS:
            assert how == "kill"
            self.start(old, *ALL)
            self.end("stop", *ALL)
            self.start(design, *ALL)
            self.seen["followed advice"] += 1
        self.adopt(design, "changed behaviour")

    @rule(step=st.sampled_from(["remove field", "rename field", "retype field"]))
    def convert_field(self, step):
        old = self.design
        *others, (last, kind) = old.fields
        if len(others) < 2 or old.is_positional or kind.startswith("bytes"):
            return
        name = next(self.names)
        design = replace(unsafe_edits(old, name, "bytes")[step], conversion="")
        self.end("stop", *ALL)
        with pytest.raises(HistoryDiffers, match=f"code_version = {old.version + 1} and a restore"):
            self.start(design, *ALL)
        statement = {
            "remove field": f"fields.pop({last!r}, None)",
            "rename field": f"fields.update({name}=fields.pop({last!r})) if {last!r} in fields else None",
            "retype field": f"isinstance(fields.get({last!r}), bytes) or fields.update({last}=b'old')",
        }[step]
        _, listed = CONTAINERS[old.container]
        conversion = f"for fields in {listed.format(f'snapshot[{old.attribute!r}]')}: {statement}"
        design = replace(design, version=old.version + 1, conversion=conversion)
        self.start(design, *ALL)
        for fields in self.expected.items:
            exec(statement, {"fields": fields})
        self.clients.clear()
        self.adopt(design, "converted")

    def teardown(self):
        if hasattr(self, "nodes"):
            self.nodes.kill(*ALL)


def explore(examples, sizes, first_seed=1):
    seen = Counter()
    limits = settings(
        max_examples=examples,
        stateful_step_count=5,
        phases=[Phase.generate],
        deadline=None,
        suppress_health_check=list(HealthCheck),
    )
    run_state_machine_as_test(seed(first_seed)(lambda: EditingUser(seen, sizes)), settings=limits)
    return set(+seen)


@pytest.mark.slow
def test_values_keep_their_meaning_through_edits(monkeypatch):
    examine_in_a_millisecond(monkeypatch)
    assert explore(10, sizes=[0]) >= {"installed", "refused", "not started"}


@pytest.mark.nightly
def test_values_keep_their_meaning_through_many_edits_at_any_size():
    assert explore(300, sizes=[0, 0, 0, 50_000, 5_000_000]) >= {
        "add field",
        "rolled back",
        "followed advice",
        "converted",
        "dropped conversion",
        "counted",
        "stopped",
        "not started",
        "held",
    }
