from hypothesis import given, settings
from hypothesis import strategies as st

from harness.programs.consensus.checkers.printed_record import Step
from harness.programs.consensus.checkers.step_timeline import StepTimeline
from harness.record.log_lines import LogLine


def step(ballot, time_ns):
    return (ballot,), Step(LogLine(time_ns, "A", ""), "A", "0", str(ballot), "")


@settings(max_examples=10)
@given(st.permutations(range(20)))
def test_latest_step_above_a_ballot_is_the_one_that_a_scan_finds(ballots):
    steps = [step(ballot, time_ns) for time_ns, ballot in enumerate(ballots)]
    timeline = StepTimeline(steps)
    for before_ns in range(len(steps) + 1):
        for ballot in ballots:
            higher = [one for one in steps[:before_ns] if one[0] > (ballot,)]
            assert timeline.latest_above((ballot,), before_ns) == (higher[-1] if higher else None)


def test_first_of_simultaneous_steps_counts_as_the_latest():
    timeline = StepTimeline([step(1, time_ns=5), step(2, time_ns=5), step(3, time_ns=5)])
    assert timeline.latest_above((1,), before_ns=6) == step(2, time_ns=5)
