"""The probe reports what a machine forbids, with advice."""

import os
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from harness.backends.probe import advice
from harness.backends.probe.abilities import Abilities, abilities, platform_limit

pytestmark = pytest.mark.skipif(bool(abilities().boxes), reason="needs namespaces")
CAPABLE = Abilities(tracing=platform_limit())


def tried(before: str) -> Abilities:
    """What is found after a command that takes something away, in a user and mount namespace of its own."""
    command = f"{before} {sys.executable} -m harness.backends.probe.kernel"
    done = subprocess.run(
        ["unshare", "--map-root-user", "--mount", "sh", "-c", command],
        capture_output=True,
        text=True,
        check=True,
        env={**os.environ, "PYTHONPATH": os.getcwd()},  # noqa: PTH109
    )
    return msgspec.json.decode(done.stdout, type=Abilities)


MOST = "/proc/sys/user/max_user_namespaces"


@pytest.mark.slow
def test_an_ordinary_user_needs_user_namespaces() -> None:
    found = tried(f"echo 1 > {MOST} && exec unshare --map-user=1000")
    assert f"sysctl -w user.{Path(MOST).name}=" in found.boxes


@pytest.mark.slow
def test_root_has_all_features_even_without_user_namespaces() -> None:
    assert tried(f"echo 0 > {MOST} &&") == CAPABLE


@pytest.fixture(scope="module")
def without_devices() -> Abilities:
    """``test_advice.py`` takes them away one at a time."""
    return tried("mount --bind /dev/null /dev/net/tun && mount --bind /dev/null /dev/fuse &&")


@pytest.mark.parametrize(("device", "name", "kind"), [("net/tun", "network", "TUN"), ("fuse", "disks", "FUSE")])
def test_missing_device_is_reported_with_advice(without_devices: Abilities, device: str, name: str, kind: str) -> None:
    assert without_devices.boxes == ""
    assert getattr(without_devices, name).startswith(f"{kind}: ")
    assert f"/dev/{device}" in getattr(without_devices, name)


def test_inaccessible_device_gets_permission_advice_in_a_container(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(advice, "in_container", lambda: True)
    monkeypatch.setattr(advice.os, "access", lambda *_: False)
    assert "chmod" in advice.for_device("/dev/null", "null")
    assert "--device" in advice.for_device("/dev/absent", "absent")
