"""The library's guide works as it is written."""

import json
import os
import re
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from benchmarks.peers import free_ports
from harness.backends.probe.abilities import why_no_virtual_time
from tests.harness.documents.examples import BLOCK, pattern

GUIDE = (Path(__file__).parents[2] / "docs/guides/library.md").read_text(encoding="utf-8")
*PYTHON_BLOCKS, TORTURE_BLOCK = re.findall(r"^```console\n(.*?)^```$", GUIDE, re.DOTALL | re.MULTILINE)
needs_virtual_time = pytest.mark.skipif(bool(why_no_virtual_time()), reason=why_no_virtual_time() or "")


@pytest.fixture
def folder(tmp_path):
    for block in BLOCK.finditer(GUIDE):
        (tmp_path / block["file"]).write_text(block["text"], encoding="utf-8")
    return tmp_path


def follow(block, folder):
    """Run the block's commands in one shell. Returns what they print, and what the guide shows."""
    lines = block.splitlines(keepends=True)
    script = "".join(line[2:] for line in lines if line.startswith("$ "))
    for shown_port, port in zip(("7001", "7002", "7003"), free_ports(3), strict=True):
        script = script.replace(f":{shown_port}", f":{port}")
    environment = os.environ | {"PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}
    command = ["bash", "-c", script]
    with subprocess.Popen(
        command, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True, process_group=0
    ) as shell:
        try:
            printed, _ = shell.communicate(timeout=600)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
    return printed, "".join(line for line in lines if not line.startswith("$ "))


@pytest.mark.slow
@pytest.mark.parametrize("block", PYTHON_BLOCKS, ids=range(len(PYTHON_BLOCKS)))
def test_example_prints_what_the_guide_shows(block, folder):
    printed, shown = follow(block, folder)
    assert printed == shown


@pytest.mark.nightly
@needs_virtual_time
def test_users_machine_passes_a_campaign_with_faults_on_paxos_server(folder):
    printed, shown = follow(TORTURE_BLOCK, folder)
    assert re.fullmatch(pattern(shown), printed), printed
    campaign = json.loads((folder / "store/campaign/latest/campaign.json").read_text())
    assert campaign["situations"]["log event installed"] > 0


@pytest.mark.nightly
@needs_virtual_time
def test_guides_test_passes(folder):
    printed, _ = follow("$ python -m pytest -q test_ledger.py\n", folder)
    assert "1 passed" in printed, printed


@pytest.mark.nightly
@needs_virtual_time
def test_torture_finds_a_restore_that_forgets_the_state(folder):
    source = (folder / "ledger.py").read_text()
    (folder / "ledger.py").write_text(source + "\n    def restore(self, snapshot): ...\n")
    options = "--backend virtual --nodes 1 --duration 1s --rate 30 --faults power --set snapshot_every=20 --seed 1"
    printed, _ = follow(f"$ torture run --system ledger.py {options}\n", folder)
    assert printed.startswith("✘ FAIL  snapshots-keep-the-state violated"), printed
