"""The gate's limit in real time."""

from types import SimpleNamespace

import pytest

from harness.paxos.gate.session import Moment, Session


@pytest.mark.parametrize(
    ("real_s", "used_s", "idle_s", "is_late"),
    [
        pytest.param(250, 480, 10, True, id="computing"),
        pytest.param(250, 20, 480, True, id="waiting"),
        pytest.param(200, 400, 9000, False, id="many processors"),
        pytest.param(600, 300, 0, False, id="other programs"),
        pytest.param(3000, 20, 0, True, id="stuck beside other programs"),
    ],
)
def test_limit_counts_the_time_that_the_gate_could_use(real_s, used_s, idle_s, is_late, monkeypatch, tmp_path):
    began = Moment.now()._replace(real_s=0, idle_s=0)
    revision = SimpleNamespace(processor_s=used_s / 2)
    session = Session(revision, revision, None, tmp_path, 2, 170, None, None, began, seed=0)
    monkeypatch.setattr(Moment, "now", lambda: began._replace(real_s=real_s, idle_s=idle_s))
    assert session.is_late == is_late
