"""Whole runs of a program that reads its values from its standard input, and passes them on over Unix sockets."""

import re
from pathlib import Path

import pytest

import harness
from harness.backends.probe.abilities import why_no_virtual_time

pytestmark = [pytest.mark.slow, pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")]

AGENT = """
import select, socket, sys
sock = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
sock.bind("\\0agent" + sys.argv[1])
while True:
    if sock in select.select([sock, sys.stdin], [], [])[0]:
        print("learned", *[sock.recv(9).decode()] * 2, flush=True)
    else:
        assert input() == "propose"
        value = input().encode()
        for peer in "12":
            try:
                sock.sendto(value, "\\0agent" + peer)
            except ConnectionRefusedError:
                pass
"""
SYSTEM = r"""
import sys
from pathlib import Path
from harness import Consensus

class Typed(Consensus):
    nodes = 2
    restarts = True
    recovery_s = 2
    waived = ("catch-up",)
    learned = r"learned (?P<instance>\d+) (?P<value>.*)"

    def command(self, node, cluster):
        return [sys.executable, "-S", Path(__file__).with_name("agent.py"), node.ordinal]

    def submit_line(self, value, node, cluster):
        return f"propose\n{value}"
"""


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("agent.py").write_text(AGENT)
    Path("typed.py").write_text(SYSTEM)


def learned_in(result, log):
    return re.findall(r"learned (\d+)", (result.directory / "logs" / log).read_text())


def test_values_typed_during_a_pause_are_read_one_by_one():
    pause = {"kind": "pause", "target": "agent:n1", "at": "200ms", "duration": "600ms"}
    result = harness.run("typed.py", backend="virtual", faults=[pause], duration="1s", rate=12, seed=1)
    assert result.verdict == "PASS", result.results.sentence
    values = sorted(map(int, learned_in(result, "n2.1.log")))
    assert len(values) > 10
    assert values == list(range(1_000_001, 1_000_001 + len(values)))


@pytest.mark.parametrize("backend", [pytest.param("virtual", marks=pytest.mark.nightly), "boxes"])
def test_restarted_nodes_get_values(backend):
    kill = {"kind": "kill", "target": "all", "at": "300ms", "duration": "300ms"}
    result = harness.run("typed.py", backend=backend, faults=[kill], duration="1s", rate=8, seed=1)
    assert set(learned_in(result, "n1.2.log")) & set(learned_in(result, "n2.2.log"))


def test_trial_quotes_a_client_program_that_fails():
    client = 'submit_command(self, node, cluster):\n        return ["sh", "-c", "echo no such module; exit 1"]\n'
    Path("typed.py").write_text(SYSTEM.partition("submit_line")[0] + client)
    with pytest.raises(harness.UserError, match="no such module"):
        harness.simulate("typed.py", runs=1)


@pytest.mark.parametrize("name", ["submit", "keyboard"])
def test_trial_suggests_submit_line_if_that_has_another_name(name):
    Path("typed.py").write_text(SYSTEM.replace("submit_line", name))
    with pytest.raises(harness.UserError, match="submit_line"):
        harness.simulate("typed.py", runs=1)


def test_trial_says_that_the_program_has_ended():
    Path("agent.py").write_text("print('started')")
    Path("typed.py").write_text(SYSTEM.partition("def submit_line")[0])
    with pytest.raises(harness.UserError, match="exited with code 0"):
        harness.simulate("typed.py", runs=1)


def test_trial_names_the_address_that_was_never_reached():
    Path("agent.py").write_text(AGENT.replace('agent" + peer', 'agnet" + peer'))
    with pytest.raises(harness.UserError, match=r"n\d: send to the Unix socket .*agnet\d' failed .*refused"):
        harness.simulate("typed.py", runs=1)
