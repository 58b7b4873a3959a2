import random
import sys
import time
from collections import deque

from transport import BUG, COUNT, MAJORITY, Journal, Network

TIMEOUT = 0.1


class Proposer:
    def __init__(self, id):
        self.id = id
        self.net = Network("proposer", id)
        self.journal = Journal(f"proposer{id}.log")
        self.round = 0 if BUG == "ballot_reused" else max((r[0] for r in self.journal.records), default=0)
        self.pending = deque()
        self.log = []  # the values chosen so far; found again by running Paxos after a restart
        self.phase = None

    def prepare(self):
        self.round += 1
        self.journal.append(self.round)
        self.ballot = self.round * 10 + (0 if BUG == "same_ballot" else self.id)
        self.phase, self.promises, self.votes, self.resent = 1, [], set(), False
        self.broadcast(type="1a")

    def broadcast(self, **message):
        self.last = message
        self.deadline = time.monotonic() + TIMEOUT * random.uniform(1, 2)
        self.net.send("acceptor", instance=len(self.log), ballot=self.ballot, **message)

    def on_submit(self, m):
        self.pending.append(m["value"])

    def on_catchup(self, m):
        values = self.log[m["instance"] : m["instance"] + 20]
        if values:
            self.net.send("learner", m["sender"], type="decisions", instance=m["instance"], values=values)

    def on_nack(self, m):
        self.round = max(self.round, m["ballot"] // 10)
        self.resent = True  # no use in asking again with this ballot

    def on_1b(self, m):
        if self.phase != 1 or m["instance"] != len(self.log):
            return
        if m["ballot"] != self.ballot and BUG != "stale_promise":
            return
        if any(p["sender"] == m["sender"] for p in self.promises) and BUG != "dup_promise":
            return
        self.promises.append(m)
        if len(self.promises) < (COUNT["acceptor"] // 2 if BUG == "minority" else MAJORITY):
            return
        accepted = [p["accepted"] for p in self.promises if p["accepted"]]
        if not accepted or BUG == "ignore_accepted":
            value = self.pending[0]
        elif BUG == "pick_lowest":
            value = min(accepted)[1]
        elif BUG == "pick_last":
            value = accepted[-1][1]
        else:
            value = max(accepted)[1]
        self.phase = 2
        self.broadcast(type="2a", value=value)

    def on_2b(self, m):
        if self.phase != 2 or (m["instance"], m["ballot"]) != (len(self.log), self.ballot):
            return
        self.votes.add(m["sender"])
        if len(self.votes) >= MAJORITY:
            self.log.append(m["value"])
            if m["value"] in self.pending:
                self.pending.remove(m["value"])
            self.phase = None

    def on_timeout(self):
        if self.resent:
            self.prepare()
        else:
            self.resent = True
            self.broadcast(**self.last)

    def run(self):
        while True:
            m = self.net.receive(max(0.001, self.deadline - time.monotonic()) if self.phase else None)
            if m:
                getattr(self, "on_" + m["type"])(m)
            if self.phase is None:
                if self.pending:
                    self.prepare()
            elif time.monotonic() >= self.deadline:
                self.on_timeout()


if __name__ == "__main__":
    Proposer(int(sys.argv[1])).run()
