"""A Raft that takes its steps in a random order, and prints them as the manual asks.

It has no no-op, and sends one entry at a time. So an entry that a majority has stored is sometimes overwritten, as in
figure 8 of the Raft paper.
"""

import random
from dataclasses import dataclass, field

STEPS = 150


@dataclass
class Server:
    name: str
    term: int = 0
    has_voted: bool = False
    log: list = field(default_factory=list)
    """(term, value) pairs."""
    committed: int = 0
    matched: dict | None = None
    """While it leads: node -> the length up to which their logs are known to match."""
    printed: set = field(default_factory=set)


class ModelledRaft:
    """``mistake``: `commits old terms` or `votes for any log`, or else `prints old entries`, which only prints wrongly."""

    def __init__(self, seed, mistake=""):
        self._draw = random.Random(seed)
        self._mistake = mistake
        self.servers = [Server(f"n{number + 1}") for number in range(3 + 2 * (seed % 2))]
        self._quorum = len(self.servers) // 2 + 1
        self.lines = []
        self.has_overwritten_majority = False
        self._held_by_majority = set()
        self._in_flight = []
        actions = {self._elect: 3, self._propose: 2, self._replicate: 6, self._deliver: 8, self._restart: 0.5}
        for action in self._draw.choices(list(actions), list(actions.values()), k=STEPS):
            leaders = [server for server in self.servers if server.matched is not None]
            action(
                self._draw.choice(leaders if leaders and action in (self._propose, self._replicate) else self.servers)
            )

    def _print(self, server, text):
        self.lines.append((server.name, text))

    def _see_term(self, server, term):
        if term > server.term:
            server.term, server.has_voted, server.matched = term, False, None

    def _elect(self, candidate):
        self._see_term(candidate, candidate.term + 1)
        others = [server for server in self.servers if server is not candidate]
        votes = 0
        for server in (candidate, *self._draw.sample(others, self._quorum - 1)):
            self._see_term(server, candidate.term)
            is_current = _last(candidate) >= _last(server) or self._mistake == "votes for any log"
            if server.term == candidate.term and not server.has_voted and is_current:
                server.has_voted = True
                votes += 1
                self._print(server, f"promised {server.term}")
        if votes >= self._quorum:
            candidate.matched = {}
            if self._draw.random() < 0.5:
                self._propose(candidate)

    def _propose(self, leader):
        if leader.matched is not None:
            leader.log.append((leader.term, f"v{len(self.lines)}"))
            self._acknowledge(leader, len(leader.log))

    def _replicate(self, leader):
        follower = self._draw.choice([server for server in self.servers if server is not leader])
        if leader.matched is not None and leader.log:
            shared = sum(one == other for one, other in zip(leader.log, follower.log, strict=False))
            prefix = leader.log[: shared + 1]
            self._in_flight.append((leader, leader.term, follower, prefix, leader.committed))

    def _deliver(self, _):
        if not self._in_flight:
            return
        leader, term, follower, prefix, committed = self._in_flight.pop(self._draw.randrange(len(self._in_flight)))
        self._see_term(follower, term)
        end = len(prefix)
        if term < follower.term or follower.log[: end - 1] != prefix[:-1]:
            return
        if follower.log[:end] != prefix:
            self.has_overwritten_majority |= not self._held_by_majority.isdisjoint(follower.log[end - 1 :])
            follower.log[:] = prefix
        if sum(prefix[-1] in server.log for server in self.servers) >= self._quorum:
            self._held_by_majority.add(prefix[-1])
        self._commit(follower, min(committed, end))
        self._acknowledge(follower, end)
        if leader.matched is not None and leader.term == term:
            self._count(leader, follower, end)

    def _acknowledge(self, server, end):
        if server.log[end - 1][0] != server.term and self._mistake != "prints old entries":
            return
        for index in range(server.committed, end):
            if (server.term, index) not in server.printed:
                server.printed.add((server.term, index))
                self._print(server, f"accepted {index} {server.term} {server.log[index][1]}")

    def _count(self, leader, follower, end):
        leader.matched[follower.name] = max(end, leader.matched.get(follower.name, 0))
        if 1 + sum(length >= end for length in leader.matched.values()) < self._quorum:
            return
        if leader.log[end - 1][0] == leader.term or self._mistake == "commits old terms":
            self._commit(leader, end)

    def _commit(self, server, end):
        for index in range(server.committed, end):
            self._print(server, f"learned {index} {server.log[index][1]}")
        server.committed = max(server.committed, end)

    def _restart(self, server):
        server.committed, server.matched, server.printed = 0, None, set()


def _last(server):
    return (server.log[-1][0] if server.log else 0), len(server.log)
