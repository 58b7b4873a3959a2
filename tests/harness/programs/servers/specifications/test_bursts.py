"""A burst of concurrent appends gets a verdict, however the specification returns its values."""

import random
from dataclasses import dataclass

import pytest

from harness import Specification, operation, unique
from harness.programs.servers.specifications.checking import model
from harness.programs.servers.specifications.checking.invocations import by_object
from harness.programs.servers.specifications.checking.listing_proof import refuted_read
from harness.programs.servers.specifications.checking.runner import Runner
from harness.programs.servers.specifications.description import describe
from harness.programs.servers.specifications.states import Copier
from harness.workloads.specified.values import plain
from tests.harness.programs.servers.specifications.simulated import check, history_of

BURST_END = 1_000_000


@dataclass
class Entry:
    offset: int
    text: str


SHAPES = {
    "list": lambda values: values,
    "newest first": lambda values: values[::-1],
    "joined": ",".join,
    "concatenated": "".join,
    "nested": lambda values: {"size": len(values), "page": {"items": values}},
    "records": lambda values: [Entry(*pair) for pair in enumerate(values)],
}


def specification(shape, *, returns_offset=False):
    class Journal(Specification):
        def __init__(self):
            self.values = []

        @operation(text=unique())
        def note(self, text):
            self.values.append(text)
            return len(self.values) if returns_offset else None

        @operation
        def show(self):
            return shape(self.values)

    return Journal


def burst(shape, size, seed, *, spoil=list, returns_offset=False):
    """Concurrent notes, of which a tenth get no answer, and reads among and after them. The last read is spoiled."""
    rng = random.Random(seed)
    calls = []
    values = []
    for place, number in enumerate(rng.sample(range(size), size)):
        effect = BURST_END // 3 + 10 * place
        is_answered = rng.random() > 0.1 or place in (size // 2, size - 1)
        if is_answered or rng.random() < 0.5:
            values.append(f"v{number}")
        end = rng.randrange(effect, BURST_END) if is_answered else None
        offset = len(values) if returns_offset else None
        calls.append((rng.randrange(effect), end, "note", {"text": f"v{number}"}, offset))
        if place % (size // 3) == 1:
            calls.append((rng.randrange(effect), rng.randrange(effect, BURST_END), "show", {}, plain(shape(values))))
    calls.append((BURST_END + 1, BURST_END + 2, "show", {}, plain(shape(values))))
    calls.append((BURST_END + 3, BURST_END + 4, "show", {}, plain(shape(spoil(values)))))
    return history_of(*sorted(calls, key=lambda call: call[0]))


SPOILS = {
    "twice": lambda values: [*values, values[5]],
    "missing": lambda values: values[:5] + values[6:],
    "stale": lambda values: values[:-3],
    "other order": lambda values: [values[1], values[0], *values[2:]],
    "never sent": lambda values: [*values, "x"],
}


@pytest.fixture
def little_effort(monkeypatch):
    monkeypatch.setattr(model, "EFFORTS", ((100, 100),))
    monkeypatch.setattr(model.SpecifiedModel, "explains", False)


@pytest.mark.parametrize("returns_offset", [False, True])
@pytest.mark.parametrize("shape", SHAPES.values(), ids=SHAPES)
def test_correct_burst_passes(shape, returns_offset, little_effort):
    history = burst(shape, 60, seed=1, returns_offset=returns_offset)
    assert check(specification(shape, returns_offset=returns_offset), history).legal is True


@pytest.mark.parametrize("spoil", SPOILS.values(), ids=SPOILS)
@pytest.mark.parametrize("shape", SHAPES.values(), ids=SHAPES)
def test_wrong_read_after_a_burst_is_proved(shape, spoil, little_effort):
    result = check(specification(shape), burst(shape, 30, seed=2, spoil=spoil))
    assert result.legal is False
    assert result.ops[0].call == BURST_END + 3


@pytest.mark.slow
@pytest.mark.parametrize(("spoil", "title"), [(list, ""), (SPOILS["twice"], "`note` applied twice")])
def test_thousand_concurrent_appends_get_a_verdict(spoil, title):
    result = check(specification(list), burst(list, 1000, seed=3, spoil=spoil))
    assert (result.legal, result.anomaly) == (not title, title)


def test_takes_give_the_order_of_a_burst_of_puts(little_effort):
    class Queue(specification(list)):
        @operation
        def take(self):
            return self.values.pop(0) if self.values else None

    order = random.Random(4).sample(range(80), 80)
    puts = [(at, None if at in order[:70:9] else 100 + at, "note", {"text": f"v{at}"}, None) for at in range(80)]
    takes = [(200 + at, 203 + at, "take", {}, f"v{number}") for at, number in enumerate(order[:70])]
    assert check(Queue, history_of(*puts, *takes)).legal is True


def test_appends_that_a_reset_has_hidden_go_before_it(little_effort):
    class Resettable(specification(list)):
        @operation(text=unique())
        def reset(self, text):
            self.values = [text]

    rng = random.Random(5)
    instance = Resettable()
    calls = []
    for at, name in enumerate(["note"] * 15 + ["show"] + ["note"] * 15 + ["reset"] + ["note"] * 15 + ["show"]):
        arguments = {} if name == "show" else {"text": f"v{at}"}
        result = plain(getattr(instance, name)(**arguments))
        calls.append((at - rng.randrange(12), at + rng.randrange(12), name, arguments, result))
    assert check(Resettable, history_of(*calls)).legal is True


def refuted(class_, history):
    description = describe(class_)
    (calls,) = by_object(description, history.ops).values()
    return refuted_read(Runner(description, Copier(description), calls)) is not None


def test_proof_agrees_with_the_exhaustive_search(monkeypatch):
    monkeypatch.setattr(model, "refuted_read", lambda _: None)
    monkeypatch.setattr(model.SpecifiedModel, "explains", False)
    class_ = specification(list)
    verdicts = set()
    for seed in range(150):
        rng = random.Random(seed)
        starts = [rng.randrange(8) for _ in range(3)]
        calls = [(at, rng.choice([None, at, at + 4]), "note", {"text": f"v{n}"}, None) for n, at in enumerate(starts)]
        for at in (rng.randrange(4, 12), rng.randrange(4, 12)):
            values = [f"v{n}" for n in sorted(range(3), key=lambda n: starts[n] + rng.randrange(3))]
            calls.append((at, at + rng.randrange(3), "show", {}, values[: rng.randrange(1, 4)]))
        history = history_of(*calls)
        is_legal = check(class_, history).legal
        assert refuted(class_, history) is not is_legal, seed
        verdicts.add(is_legal)
    assert verdicts == {True, False}


def _forgets_when_read(values):
    shown = list(values)
    if len(values) == 7:
        del values[3]
    return shown


@pytest.mark.parametrize(
    "shape",
    [
        pytest.param(sorted, id="sorted"),
        pytest.param(set, id="a set"),
        pytest.param(lambda values: values[-20:], id="the latest"),
        pytest.param(lambda values: values[1:] if len(values) == 29 else values, id="one length is special"),
        pytest.param(lambda values: values[1:] if values[:2] == ["v7", "v3"] else values, id="one order is special"),
        pytest.param(lambda values: sorted(",".join(values).split(",")), id="sorted after joining"),
        pytest.param(_forgets_when_read, id="the read changes the state"),
    ],
)
def test_no_proof_unless_the_specification_lists_every_value_in_order(shape):
    notes = [(0, 100 + number if number else None, "note", {"text": f"v{number}"}, None) for number in range(30)]
    early = (0, 150, "show", {}, [])
    history = history_of(early, *notes, (200, 201, "show", {}, [f"v{number}" for number in range(2, 30)]))
    assert refuted(specification(list), history)
    assert not refuted(specification(shape), history)
