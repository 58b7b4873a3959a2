"""Boxes on a machine without TUN and FUSE."""

import pytest

from harness.backends.probe.abilities import Abilities
from harness.programs.boxes import backend as boxes_backend
from nemesis.backend_interface import LinkRule, NotSupported
from tests.harness.programs.boxes.conftest import Start


def test_process_faults_work_without_tun_and_fuse(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        boxes_backend, "abilities", lambda: Abilities(network="no TUN: do this", disks="no FUSE: do that")
    )
    run = start(nodes=2)
    assert run.ask("n2", "jot this") == "done"
    assert run.backend.kill([1])["n2"]["state"] == "gone"
    run.backend.restart([1])
    assert run.ask("n2", "kept") == "this"
    assert (run.backend.cluster.nodes[1].folder / "kept").read_text() == "this"  # not what the box hides from /tmp
    assert run.backend.unsupported["partition"] == "no TUN: do this"
    assert run.backend.unsupported["power"] == run.backend.unsupported["disk_full"] == "no FUSE: do that"
    with pytest.raises(NotSupported, match="do this"):
        run.backend.add_links([LinkRule(0, "partition", 0, 1, {})])
    with pytest.raises(NotSupported, match="do that"):
        run.backend.power_cut([0], "lost", 1)
    run.backend.heal_everything()
