"""The harness writes its own files while a program prints, and those must not count as the program's."""

import pytest

import harness
from harness.backends.registry import IN_PROCESS

SECRET = "b7Xq2mK9w4Zp"
AGENT = """
import os, time
for instance in range(30):
    if instance == {lines}:
        print("my token is", os.environ["TOKEN"], flush=True)
    print("learned", instance, "a", flush=True)
    time.sleep(0.01)
time.sleep(1000)
"""
SYSTEM = r"""
import os, sys
from pathlib import Path
from harness import Consensus

class Printing(Consensus):
    nodes = 2
    learned = r"learned (?P<instance>\d+) (?P<value>.*)"

    def environment(self, node, cluster):
        return {"TOKEN": os.environ["API_TOKEN"]}

    def command(self, node, cluster):
        return [sys.executable, Path(__file__).with_name("agent.py")]
"""


@pytest.mark.slow
@pytest.mark.parametrize("lines", [0, 20])
def test_program_that_prints_a_secret_stays_in_one_process(tmp_path, monkeypatch, lines):
    monkeypatch.setenv("API_TOKEN", SECRET)
    (tmp_path / "agent.py").write_text(AGENT.format(lines=lines))
    (tmp_path / "system.py").write_text(SYSTEM)
    options = {"faults": (), "duration": "1s", "store": tmp_path / "store"}
    run = harness.run(str(tmp_path / "system.py"), backend=IN_PROCESS, **options)
    assert "my token is ${secret:API_TOKEN}" in (run.directory / "logs/n1.1.log").read_text()
