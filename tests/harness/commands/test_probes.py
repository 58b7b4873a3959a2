"""The probes of `torture doctor`."""

import os
from pathlib import Path

import pytest

from harness.commands import probes as doctor
from tests.processes import descendants


def test_no_required_feature_is_missing_on_this_machine() -> None:
    before = descendants()
    findings = {finding.name: finding for finding in doctor.probe_features()}
    assert [name for name, finding in findings.items() if finding.required and not finding.ok] == []
    assert all(finding.what for finding in findings.values())
    assert descendants() <= before


def test_missing_optional_program_is_reported_with_its_install_command(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "")
    finding = doctor._run_probe("etcd", doctor._etcd, required=False)
    assert not finding.ok
    assert "apt-get install etcd-server" in finding.what


def test_unwritable_working_directory_is_detected(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(os, "access", lambda *_: False)
    finding = doctor._run_probe("disk", doctor._disk, required=True)
    assert not finding.ok
    assert "--store" in finding.what
