"""Each program in ``like_linux.py`` must pass on the real kernel, and in virtual time. All of them share one run."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

PROGRAMS = Path(__file__).with_name("like_linux.py")
NAMES = re.findall(r"^def (like_linux_\w+)", PROGRAMS.read_text(), re.MULTILINE)
COMMAND = (sys.executable, "-S", "-B", str(PROGRAMS))


def assert_all_passed(lines):
    outcomes = dict(map(json.loads, lines))
    assert outcomes == dict.fromkeys(NAMES, ""), "".join(f"{name}: {text}\n" for name, text in outcomes.items() if text)


def test_program_behaves_as_expected_on_linux(virtual_time, tmp_path):
    ended = subprocess.run(COMMAND, cwd=tmp_path, capture_output=True, text=True, timeout=600, check=True)
    assert_all_passed(ended.stdout.splitlines())


@pytest.mark.slow
def test_program_behaves_in_virtual_time_as_on_linux(cluster):
    cluster.start_command(0, COMMAND)
    assert_all_passed(cluster.finish(0))
