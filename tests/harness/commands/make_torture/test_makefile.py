"""Which system ``make torture`` tests."""

import os
import shutil
import subprocess

import pytest

from harness.record.own_commit import PACKAGE_ROOT

pytestmark = pytest.mark.skipif(not shutil.which("make"), reason="needs make")


@pytest.mark.parametrize(
    ("variable", "arguments", "tested", "is_ignored"),
    [
        ("my paxos.py", [], "--system my paxos.py", False),
        ("Linux", ["SYSTEM=etcd"], "--system etcd", False),
        ("Linux", [], "harness.commands.make_torture", True),
        ("", [], "harness.commands.make_torture", False),
    ],
)
def test_system_in_the_environment_is_used_or_reported_as_ignored(tmp_path, variable, arguments, tested, is_ignored):
    for program in ("torture", "python"):
        (tmp_path / program).symlink_to(shutil.which("echo"))
    command = ["make", "--assume-old=set-up", "torture", f"BIN={tmp_path}", *arguments]
    environment = {"PATH": os.environ["PATH"], "SYSTEM": variable}
    made = subprocess.run(command, cwd=PACKAGE_ROOT, env=environment, capture_output=True, text=True, check=True)
    assert tested in made.stdout
    assert ("SYSTEM=Linux in the environment is ignored" in made.stderr) == is_ignored
