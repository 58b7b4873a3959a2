"""What a machine forbids is told, with what to do; the rest of the faults works."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest

from harness.backends.boxes import backend as world
from harness.backends.boxes import machine
from harness.backends.boxes.machine import Abilities
from nemesis.port import LinkRule, NotSupported
from tests.harness.backends.boxes.conftest import Running

Start = Callable[..., Running]


def tried(before: str) -> Abilities:
    """What is found after a command that takes something away, in a user and mount namespace of its own."""
    command = f"{before} {sys.executable} -m {machine.__name__}"
    done = subprocess.run(
        ["unshare", "--map-root-user", "--mount", "sh", "-c", command],
        capture_output=True,
        text=True,
        check=True,
        env={**os.environ, "PYTHONPATH": os.getcwd()},  # noqa: PTH109
    )
    return msgspec.json.decode(done.stdout, type=Abilities)


def test_probe_finds_all_features_on_a_capable_machine() -> None:
    assert tried("") == Abilities()


MOST = "/proc/sys/user/max_user_namespaces"


def test_an_ordinary_user_needs_user_namespaces() -> None:
    found = tried(f"echo 1 > {MOST} && exec unshare --map-user=1000")
    assert f"sysctl -w user.{Path(MOST).name}=" in found.boxes


def test_root_needs_no_user_namespaces() -> None:
    assert tried(f"echo 0 > {MOST} &&") == Abilities()


@pytest.mark.parametrize(("device", "name", "kind"), [("net/tun", "network", "TUN"), ("fuse", "disks", "FUSE")])
def test_missing_device_is_reported_with_advice(device: str, name: str, kind: str) -> None:
    found = tried(f"mount --bind /dev/null /dev/{device} &&")
    assert found.boxes == ""
    assert getattr(found, name).startswith(f"{kind}: ")
    assert f"/dev/{device}" in getattr(found, name)


def test_process_faults_work_without_tun_and_fuse(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(world, "abilities", lambda: Abilities(network="no TUN: do this", disks="no FUSE: do that"))
    run = start(nodes=2)
    assert run.ask("n2", "jot this") == "done"
    assert run.world.kill([1])["n2"]["state"] == "gone"
    run.world.restart([1])
    assert run.ask("n2", "kept") == "this"
    assert (run.world.cluster.nodes[1].folder / "kept").read_text() == "this"  # not what the box hides from /tmp
    assert run.world.unsupported["partition"] == "no TUN: do this"
    assert run.world.unsupported["power"] == run.world.unsupported["disk_full"] == "no FUSE: do that"
    with pytest.raises(NotSupported, match="do this"):
        run.world.add_links([LinkRule(0, "partition", 0, 1, {})])
    with pytest.raises(NotSupported, match="do that"):
        run.world.power_cut([0], "lost", 1)
    run.world.heal_everything()


def test_inaccessible_device_gets_permission_advice_in_a_container(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(machine, "_in_container", lambda: True)
    monkeypatch.setattr(machine.os, "access", lambda *_: False)
    assert "chmod" in machine._device_advice("/dev/null", "null")
    assert "--device" in machine._device_advice("/dev/absent", "absent")
