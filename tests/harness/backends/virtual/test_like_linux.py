"""Each probe states how Linux behaves. It must pass on the real kernel, and in virtual time."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

PROBES = Path(__file__).with_name("probes.py")
NAMES = re.findall(r"^def (like_linux_\w+)", PROBES.read_text(), re.MULTILINE)


@pytest.mark.slow
@pytest.mark.parametrize("name", NAMES)
def test_on_linux(name, tmp_path, virtual_time):
    ended = subprocess.run(
        [sys.executable, "-S", PROBES, name], cwd=tmp_path, capture_output=True, text=True, timeout=60
    )
    assert ended.returncode == 0, ended.stderr


@pytest.mark.parametrize("name", NAMES)
def test_in_virtual_time(name, new_cluster):
    assert new_cluster(seed=NAMES.index(name)).run(0, name) == []
