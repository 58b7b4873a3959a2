"""The regression gate, as in the Paxos tutorial. Its folder has no git history, so it uses the stored baseline."""

import pytest

from tests.journeys.tutorial import GATE


@pytest.mark.slow
def test_gate_fails_a_longer_timeout_and_passes_the_built_in_paxos(user_in_clone):
    outcomes = GATE.follow(user_in_clone, {"make gate": "--old-file set-up JOBS=2 BUDGET=20s"})
    assert outcomes["torture gate"].exit_code == 4
    assert "✔ PASS" in outcomes["make gate"].text
    assert "store/gate" in outcomes["make gate"].text
    assert (user_in_clone.folder / "store/gate/compare.png").is_file()
