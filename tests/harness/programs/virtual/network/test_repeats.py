"""Equal datagrams arrive a gap apart, and each send is still followed by an arrival of its bytes."""

import pytest

from harness.programs.virtual.network.repeats import RepeatSpacing

GAP = 100
LATENCY = 5


@pytest.mark.parametrize(
    ("sends", "expected"),
    [
        pytest.param([(0, "a"), (1, "b"), (6, "c")], [5, 6, 11], id="new messages are never late"),
        pytest.param([(0, "a"), (6, "a"), (106, "a")], [5, 105, 205], id="a repeat waits for the gap"),
        pytest.param([(0, "a"), (4, "a")], [5], id="one that is on its way stands for both"),
        pytest.param([(0, "a"), (6, "a"), (50, "a"), (104, "a")], [5, 105], id="so does one that waits"),
        pytest.param([(0, "a"), (5, "a")], [5, 105], id="one that has arrived does not"),
        pytest.param([(0, "a"), (101, "a"), (900, "a")], [5, 106, 905], id="slow repeats are not late"),
    ],
)
def test_arrivals(sends, expected):
    spacing = RepeatSpacing(GAP)
    arrivals = [now + delay for now, data in sends for delay in spacing.delays(data, now, [LATENCY])]
    assert arrivals == expected


def test_lost_datagram_stands_for_no_other():
    spacing = RepeatSpacing(GAP)
    assert spacing.delays("a", 0, []) == []
    assert spacing.delays("a", 1, [LATENCY]) == [LATENCY]
