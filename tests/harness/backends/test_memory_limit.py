"""A node cannot use more than its system's ``memory_mb`` in real time."""

import pytest

from nemesis.plan import SECOND
from tests.harness.runs.habits import results_of, violations
from tests.harness.runs.small_project import needs_boxes

HOLDS = "after_first_write()\nkept = b'x' * (60 << 20)\n"
SHARES = "for _ in range(3):\n    if not os.fork():\n        break\n"


@needs_boxes
@pytest.mark.slow
@pytest.mark.parametrize(
    ("server", "limit_mb", "is_over"),
    [
        pytest.param(HOLDS, 48, True, id="over the limit"),
        pytest.param(HOLDS + SHARES, 160, False, id="pages that children share count once"),
    ],
)
def test_node_that_exceeds_its_memory_ends_the_run(tmp_path, server, limit_mb, is_over):
    system = f"memory_mb = {limit_mb}\n    excluded_faults = ('power',)"
    results = results_of(tmp_path, "boxes", f"{server}time.sleep(99)", system, duration_ns=2 * SECOND)
    assert ("`memory_mb`" in results.sentence) == is_over
    assert (results.verdict, violations(results)) == ("INCONCLUSIVE" if is_over else "PASS", {})
