"""The signs that tell ovsdb's two endless joins apart."""

import pytest

from harness.devtools.known_bugs.releases.signs.ovsdb import join_stays_in_progress, joiner_leads
from harness.record.results import Violation

STUCK = Violation("recovery/operation-stuck", "no read has succeeded at n3", 0, agents=("n3",))
WAITS = "adding a790 (a790 at tcp:10.77.0.3:6643) to cluster 1412 failed (in progress)"
JOINED = "adding a790 (a790 at tcp:10.77.0.3:6643) to cluster 1412 succeeded (completed)"
BEGINS = "learned cluster ID 1412"
ELECTED = "term 3: elected leader by 2+ of 3 servers"


def run_with_log(directory, node, lines):
    (directory / "logs").mkdir()
    (directory / "logs" / f"{node}.1.log").write_text("\n".join(lines))
    return directory


@pytest.mark.parametrize(
    ("lines", "shows"), [([WAITS] * 5, True), ([WAITS] * 4, False), ([*[WAITS] * 9, JOINED], False)]
)
def test_join_must_be_in_progress_for_long_and_until_the_end(tmp_path, lines, shows):
    assert join_stays_in_progress(STUCK, run_with_log(tmp_path, "n1", lines)) == shows


@pytest.mark.parametrize(
    ("node", "lines", "shows"),
    [
        ("n3", [BEGINS, ELECTED], True),
        ("n2", [BEGINS, ELECTED], False),
        ("n3", [BEGINS], False),
        ("n3", [ELECTED], False),
    ],
)
def test_the_stuck_node_itself_must_have_been_elected_as_a_joiner(tmp_path, node, lines, shows):
    assert joiner_leads(STUCK, run_with_log(tmp_path, node, lines)) == shows
