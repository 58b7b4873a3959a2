"""An unprinted instance excuses only the writes that it can hold."""

from itertools import product

from hypothesis import given
from hypothesis import strategies as st

from harness.programs.consensus.checkers.acknowledged import Hole, Write, without_room

TIMES = st.integers(0, 12)
WRITES = st.lists(st.tuples(TIMES, st.integers(0, 4)), max_size=5)
HOLES = st.lists(st.builds(Hole, TIMES, st.integers(1, 2)), max_size=2)


def can_all_be_placed(writes, holes):
    """Tries every assignment. An instance is decided at one moment, at which all its writes are in flight."""
    deadlines = [hole.decided_by_ns for hole in holes for _ in range(hole.instances)]
    for places in product(range(len(deadlines)), repeat=len(writes)):
        ends = list(deadlines)
        for write, place in zip(writes, places, strict=True):
            ends[place] = min(ends[place], write.acknowledged_ns)
        if all(write.sent_ns <= ends[place] for write, place in zip(writes, places, strict=True)):
            return True
    return False


@given(WRITES, HOLES)
def test_writes_are_lost_only_if_no_assignment_holds_them(spans, holes):
    writes = sorted((Write("v", sent, sent + took) for sent, took in spans), key=lambda one: one.acknowledged_ns)
    if without_room(writes, holes):
        assert not can_all_be_placed(writes, holes)


def test_one_instance_holds_a_batch_but_not_a_sequence():
    batch = [Write(value, 1, 5) for value in "abc"]
    sequence = [Write("a", 1, 2), Write("b", 3, 4), Write("c", 5, 6)]
    assert without_room(batch, [Hole(9, 1)]) == []
    assert without_room(sequence, [Hole(9, 1)]) == sequence[1:]
    assert without_room(sequence, [Hole(9, 3)]) == []
    assert without_room(sequence, [Hole(4, 3)]) == sequence[2:]
