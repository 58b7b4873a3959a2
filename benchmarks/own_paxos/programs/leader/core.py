"""Leader-based Multi-Paxos without I/O. Every node is proposer, acceptor and learner.

`io` has send(to, message), write(record), sync(), rewrite(records) and say(line).
A ballot is (round, node). `bug` switches on one of MISTAKES, or "no_resend", which can only stall the leader.
"""

import os
import random

SLOWER = float(os.environ.get("SLOWER", 1))  # a factor on all timeouts
HEARTBEAT = 0.1 * SLOWER
RESEND = 0.2 * SLOWER
FORWARD_AGAIN = 0.5 * SLOWER
ELECTION = (0.5 * SLOWER, 1.0 * SLOWER)
WINDOW, SNAPSHOT_EVERY, REMEMBERED = 8, 20, 500
NOOP = "NOOP"

MISTAKES = {  # name: cluster size
    "commit_blind": 3,
    "omit_decided": 3,
    "omit_truncated": 3,
    "gap_noop": 3,
    "lowest_vote": 3,
    "stale_acks": 5,
    "stale_promise": 3,
    "double_ack": 5,
    "own_vote_unsynced": 3,
    "promise_volatile": 3,
    "ballot_reuse": 3,
    "no_node_id": 3,
    "even_majority": 4,
    "catchup_off_by_one": 3,
    "truncate_off_by_one": 3,
    "keeps_window": 3,
}


class Replica:
    def __init__(self, me, size, io, records, now, bug="none", rng=random):
        self.me, self.io, self.bug, self.rng, self.now = me, io, bug, rng, now
        self.peers = [node for node in range(1, size + 1) if node != me]
        self.quorum = (size + 1) // 2 if bug == "even_majority" else size // 2 + 1
        self.promised, self.votes = (0, 0), {}  # votes: slot -> (ballot, value)
        self.decided, self.applied, self.done = {}, 0, []  # applied: the first slot not yet executed
        self.snapshot = {"upto": 0, "done": []}  # covers the slots below upto
        self.role, self.leader, self.ballot = "follower", None, None
        self.promises, self.window, self.queue, self.next_slot = {}, {}, [], 0
        self.pending = {}  # our clients' requests -> when last forwarded
        self.next_beat = 0
        self.wait_for_leader()
        for record in records:
            self.replay(*record)
        self.execute()
        if bug == "ballot_reuse" and self.promised[1] == me:
            self.campaign(self.promised)

    # Storage

    def replay(self, kind, *fields):
        if kind == "promise":
            self.promised = tuple(fields[0])
        elif kind == "vote":
            self.votes[fields[0]] = (tuple(fields[1]), fields[2])
        elif kind == "decide":
            self.decided[fields[0]] = fields[1]
        elif kind == "snapshot":
            self.snapshot, self.applied, self.done = fields[0], fields[0]["upto"], list(fields[0]["done"])

    def compact(self):
        self.snapshot = {"upto": self.applied, "done": list(self.done)}
        keep = self.applied + 1 if self.bug == "truncate_off_by_one" else self.applied
        self.votes = {slot: vote for slot, vote in self.votes.items() if slot >= keep}
        self.decided = {slot: value for slot, value in self.decided.items() if slot >= keep}
        records = [["snapshot", self.snapshot]]
        if self.bug != "promise_volatile":
            records.append(["promise", self.promised])
        records += [["vote", slot, *vote] for slot, vote in self.votes.items()]
        records += [["decide", slot, value] for slot, value in self.decided.items()]
        self.io.rewrite(records)

    def show(self, ballot):
        return f"{ballot[0]}.{ballot[1]}"

    # Events

    def receive(self, message, now):
        self.now = now
        if "ballot" in message:
            message = {**message, "ballot": tuple(message["ballot"])}
        getattr(self, "on_" + message["type"])(message)

    def tick(self, now):
        self.now = now
        if self.role == "leader":
            if now >= self.next_beat:
                self.beat()
            for slot, entry in self.window.items():
                if now - entry["sent"] >= RESEND and self.bug != "no_resend":
                    entry["sent"] = now
                    self.broadcast("accept", ballot=self.ballot, slot=slot, value=entry["value"])
        elif now >= self.deadline:
            self.campaign((self.promised[0] + 1, self.me))
        for value, sent in list(self.pending.items()):
            if now - sent >= FORWARD_AGAIN:
                self.forward(value)

    def send(self, to, kind, **fields):
        self.io.send(to, {"type": kind, "from": self.me, **fields})

    def broadcast(self, kind, **fields):
        for peer in self.peers:
            self.send(peer, kind, **fields)

    def wait_for_leader(self):
        self.deadline = self.now + self.rng.uniform(*ELECTION)

    # Acceptor

    def admit(self, message):
        """Refuse a message of an old ballot, or follow its sender."""
        ballot = message["ballot"]
        if ballot[0] < self.promised[0] if self.bug == "no_node_id" else ballot < self.promised:
            self.send(message["from"], "nack", ballot=self.promised)
            return False
        if ballot != self.promised:
            self.step_down()
            self.promise(ballot)
        self.wait_for_leader()
        return True

    def promise(self, ballot):
        self.promised = ballot
        if self.bug != "promise_volatile":
            self.io.write(["promise", ballot])
            self.io.sync()
        self.io.say(f"promised {self.show(ballot)}")

    def vote(self, slot, ballot, value, sync=True):
        if self.votes.get(slot) != (ballot, value):
            self.votes[slot] = (ballot, value)
            self.io.write(["vote", slot, ballot, value])
            if sync:
                self.io.sync()
            self.io.say(f"accepted {slot} {self.show(ballot)} {value}")

    def report(self, first):
        votes = [[slot, *vote] for slot, vote in self.votes.items() if slot >= first]
        known = self.known(first)
        if self.bug == "omit_decided":
            votes, known["decided"] = [vote for vote in votes if vote[0] not in self.decided], []
        if self.bug == "omit_truncated":
            known["snapshot"] = None
        return {"votes": votes, **known}

    def on_prepare(self, message):
        if self.admit(message):
            self.send(message["from"], "promise", ballot=message["ballot"], **self.report(message["first"]))

    def on_accept(self, message):
        if self.admit(message):
            self.vote(message["slot"], message["ballot"], message["value"])
            self.send(message["from"], "ack", ballot=message["ballot"], slot=message["slot"])

    # Proposer

    def campaign(self, ballot):
        self.step_down()
        self.role, self.ballot = "candidate", ballot
        self.promise(ballot)
        self.promises = {self.me: self.report(self.applied)["votes"]}
        self.broadcast("prepare", ballot=ballot, first=self.applied)

    def step_down(self):
        self.role, self.leader, self.queue = "follower", None, []
        if self.bug != "keeps_window":
            self.window = {}
        self.wait_for_leader()

    def on_nack(self, message):
        if message["ballot"] > self.promised:
            self.step_down()
            self.promise(message["ballot"])

    def on_promise(self, message):
        if self.role != "candidate" or (message["ballot"] != self.ballot and self.bug != "stale_promise"):
            return
        self.absorb(message)
        self.promises[message["from"]] = message["votes"]
        if len(self.promises) >= self.quorum:
            self.lead()

    def lead(self):
        self.role, self.leader = "leader", self.me
        self.io.say(f"leading with ballot {self.show(self.ballot)}")
        seen = {}
        for votes in self.promises.values():
            for slot, ballot, value in votes:
                seen.setdefault(slot, []).append((tuple(ballot), value))
        self.next_slot = max([self.applied - 1, *seen, *self.decided]) + 1
        self.window = {slot: entry for slot, entry in self.window.items() if slot >= self.applied}
        for slot in range(self.applied, self.next_slot):
            if slot in self.decided or slot in self.window:
                continue
            if slot not in seen or (self.bug == "gap_noop" and slot not in self.votes):
                self.propose(slot, NOOP)
            else:
                pick = min if self.bug == "lowest_vote" else max
                self.propose(slot, pick(seen[slot], key=lambda vote: vote[0])[1])
        self.beat()

    def propose(self, slot, value):
        self.window[slot] = {"value": value, "acks": [self.me], "sent": self.now}
        self.broadcast("accept", ballot=self.ballot, slot=slot, value=value)  # the followers sync while we do
        self.vote(slot, self.ballot, value, sync=self.bug != "own_vote_unsynced")

    def on_ack(self, message):
        entry = self.window.get(message["slot"])
        if self.role != "leader" or not entry or (message["ballot"] != self.ballot and self.bug != "stale_acks"):
            return
        if message["from"] not in entry["acks"] or self.bug == "double_ack":
            entry["acks"].append(message["from"])
        if len(entry["acks"]) >= self.quorum:
            del self.window[message["slot"]]
            self.decide(message["slot"], entry["value"])
            self.execute()
            self.fill_window()

    def fill_window(self):
        while self.queue and len(self.window) < WINDOW:
            self.next_slot += 1
            self.propose(self.next_slot - 1, self.queue.pop(0))

    def beat(self):
        self.next_beat = self.now + HEARTBEAT
        self.broadcast("heartbeat", ballot=self.ballot, commit=self.applied)

    # Requests. One may be decided in two slots, but is executed once.

    def on_request(self, message):
        self.forward(message["value"])

    def forward(self, value):
        self.pending[value] = self.now if self.leader else self.now - FORWARD_AGAIN
        if value in self.done:
            del self.pending[value]
        elif self.role == "leader":
            self.on_forward({"value": value})
        elif self.leader:
            self.send(self.leader, "forward", value=value)

    def on_forward(self, message):
        value = message["value"]
        taken = [*self.queue, *self.decided.values(), *(entry["value"] for entry in self.window.values())]
        if self.role == "leader" and value not in taken and value not in self.done:
            self.queue.append(value)
            self.fill_window()

    # Learner

    def on_heartbeat(self, message):
        if not self.admit(message):
            return
        self.leader = message["from"]
        for slot in range(self.applied, message["commit"]):
            if slot in self.votes and (self.votes[slot][0] == message["ballot"] or self.bug == "commit_blind"):
                self.decide(slot, self.votes[slot][1])
        self.execute()
        if self.applied < message["commit"]:
            self.send(self.leader, "fetch", first=self.applied)

    def known(self, first):
        return {
            "snapshot": self.snapshot if self.snapshot["upto"] > first else None,
            "decided": [[slot, value] for slot, value in self.decided.items() if slot >= first],
        }

    def on_fetch(self, message):
        self.send(message["from"], "catchup", **self.known(message["first"]))

    def on_catchup(self, message):
        if self.role != "leader":  # a leader's commit index may only cover what its own ballot agrees with
            if self.bug == "catchup_off_by_one" and message["snapshot"]:  # takes upto for the last slot covered
                first = message["snapshot"]["upto"] + 1
                values = [value for _, value in sorted(message["decided"])]
                message = {
                    "snapshot": {**message["snapshot"], "upto": first},
                    "decided": list(enumerate(values, first)),
                }
            self.absorb(message)

    def absorb(self, message):
        snapshot = message["snapshot"]
        if snapshot and snapshot["upto"] > self.applied:
            self.applied, self.done = snapshot["upto"], list(snapshot["done"])
            self.io.say(f"installed a snapshot up to {self.applied}")
            self.compact()
        for slot, value in message["decided"]:
            self.decide(slot, value)
        self.execute()

    def decide(self, slot, value):
        if slot >= self.applied and slot not in self.decided:
            self.decided[slot] = value
            self.io.write(["decide", slot, value])  # needs no sync: it can be learned again

    def execute(self):
        while self.applied in self.decided:
            self.apply(self.applied, self.decided[self.applied])
            self.applied += 1
        if self.applied - self.snapshot["upto"] >= SNAPSHOT_EVERY:
            self.compact()

    def apply(self, slot, value):
        self.io.say(f"learned {slot} {value}")
        self.pending.pop(value, None)
        if value != NOOP and value not in self.done:
            self.done = [*self.done, value][-REMEMBERED:]
