"""A tiny program with a failover, and its system file. It is no Paxos: a value's instance follows from the value."""

from pathlib import Path

AGENT = """
import select, socket, sys, time

TIMEOUT_S = {timeout_s}
PEERS = [("127.0.0.1", 7100 + number) for number in (1, 2, 3)]
rank = int(sys.argv[1]) - 1
link = socket.socket(type=socket.SOCK_DGRAM)
link.bind(PEERS[rank])
alive_until = [time.monotonic() + TIMEOUT_S] * rank
waiting, done, next_beat = {{}}, set(), 0
patience_s = TIMEOUT_S


def tell_all(*words):
    for peer in PEERS:
        link.sendto(" ".join(words).encode(), peer)


while True:
    if select.select([link], [], [], max(0, next_beat - time.monotonic()))[0]:
        verb, word = link.recv(64).decode().split()
        if verb == "new":
            tell_all("keep", word)
        elif verb == "keep" and word not in done:
            waiting[word] = None
        elif verb == "alive" and int(word) < rank:
            if word == "0" and alive_until[0] < time.monotonic():
                patience_s *= {back_off}
            alive_until[int(word)] = time.monotonic() + patience_s
        elif verb == "done" and word not in done:
            done.add(word)
            waiting.pop(word, None)
            print(f"{word} {{int(word) % 100_000}} {{word}} at {{time.monotonic():.4f}}", flush=True)
    now = time.monotonic()
    if now >= next_beat:
        next_beat = now + TIMEOUT_S / 5
        for peer in PEERS[rank + 1 :]:
            link.sendto(f"alive {{rank}}".encode(), peer)
    if {leads}:
        for value in waiting:
            tell_all("done", value)
        waiting.clear()
"""
SYSTEM = """
import socket
import sys
from pathlib import Path

from harness import Consensus


class Standby(Consensus):
    nodes = 3
    lossy_links = False
    recovery_s = 2
    waived = ("catch-up",)
    learned = r"learned (?P<instance>\\d+) (?P<value>\\d+)"

    def command(self, node, cluster):
        return [sys.executable, "-IS", Path(__file__).with_name("agent.py"), node.ordinal]

    def submit(self, value, node, cluster):
        with socket.socket(type=socket.SOCK_DGRAM) as link:
            link.sendto(f"new {value}".encode(), ("127.0.0.1", 7100 + node.ordinal))
"""
AFTER_TIMEOUT = "all(until < now for until in alive_until)"
ALWAYS = "True"
NEVER = "False"
ONLY_THE_FIRST = "rank == 0"


def files(timeout_s=0.5, leads=AFTER_TIMEOUT, word="learned", max_rate=None, back_off=1):
    """``leads``: when a node decides. ``word``: what its lines begin with.

    ``back_off``: the factor by which the timeout grows whenever the first node returns.
    """
    limit = f"\n\nStandby.max_rate = {max_rate}\n" if max_rate else ""
    agent = AGENT.format(timeout_s=timeout_s, leads=leads, word=word, back_off=back_off)
    return {"agent.py": agent, "standby.py": SYSTEM + limit}


def write(folder: Path, **options) -> Path:
    """Returns the system file."""
    for name, text in files(**options).items():
        (folder / name).write_text(text)
    return folder / "standby.py"
