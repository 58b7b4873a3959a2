"""The trials find the faults that a failure needs, and never claim more than they have seen."""

from hypothesis import given
from hypothesis import strategies as st

from harness.failures.reproducing.needed_faults import FaultTrials

FAULTS = list(range(7))
subsets = st.sets(st.sampled_from(FAULTS))


@given(needed=subsets, split=st.integers(0, len(FAULTS)))
def test_enough_trials_decide_every_fault(needed: set[int], split: int) -> None:
    trials = FaultTrials(needed.isdisjoint, most=2 * len(FAULTS))
    trials.run([FAULTS[:split], FAULTS[split:]])
    assert (set(trials.needed), set(trials.harmless)) == (needed, set(FAULTS) - needed)


@given(needed=subsets, unclear=subsets, most=st.integers(0, 6))
def test_few_or_unclear_trials_decide_nothing_wrongly(needed: set[int], unclear: set[int], most: int) -> None:
    tried = []

    def recurs_without(group):
        tried.append(group)
        return needed.isdisjoint(group) if unclear.isdisjoint(group) else None

    trials = FaultTrials(recurs_without, most)
    trials.run([FAULTS])
    assert len(tried) <= most
    assert set(trials.needed) <= needed - unclear
    assert set(trials.harmless).isdisjoint(needed | unclear)
