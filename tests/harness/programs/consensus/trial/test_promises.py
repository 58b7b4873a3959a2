"""A pattern for promises that matches nothing is refused, but a first ballot may do without promises."""

import sys

import pytest

import harness
from harness.errors import UserError

pytestmark = pytest.mark.slow

NODE = """
import socket, sys
me, first, *peers = sys.argv[1:]
sock = socket.socket(type=socket.SOCK_DGRAM)
sock.bind((me, 7000))
sock.settimeout(2)
instance = 0
while True:
    try:
        text = sock.recv(100).decode()
    except TimeoutError:  # the leader is away
        print("promised 1", flush=True)
        continue
    if " " in text:
        print("accepted 1", text, flush=True)
        print("learned", text, flush=True)
    else:
        instance += 1
        for peer in peers:
            sock.sendto(f"{instance} {text}".encode(), (peer, 7000))
"""
SYSTEM = r"""
import socket
from harness import Consensus

class FirstBallot(Consensus):
    nodes = 3
    recovery_s = 3
    vote_quorum = 1
    learned = r"learned (?P<instance>\d+) (?P<value>.*)"
    accepted = r"accepted (?P<ballot>\d+) (?P<instance>\d+) (?P<value>.*)"
    promised = r"{word} (?P<ballot>\d+)"

    def command(self, node, cluster):
        addresses = [peer.address for peer in cluster.nodes]
        return [{python!r}, "-S", {node!r}, node.address, addresses[0], *addresses]

    def submit(self, value, node, cluster):
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.sendto(value.encode(), (cluster.nodes[0].address, 7000))
"""


def run_with(word, folder):
    (folder / "node.py").write_text(NODE)
    (folder / "first.py").write_text(SYSTEM.format(word=word, python=sys.executable, node=str(folder / "node.py")))
    return harness.run(str(folder / "first.py"), backend="in-process", faults="none", duration="1s", store=folder / "s")


def test_pattern_that_matches_only_at_a_takeover_is_accepted(tmp_path):
    assert run_with("promised", tmp_path).verdict == "PASS"


def test_pattern_that_never_matches_is_refused(tmp_path):
    with pytest.raises(UserError, match="no line matched `promised`"):
        run_with("pledged", tmp_path)
