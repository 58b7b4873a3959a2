"""A key-value store on Multi-Paxos with a leader lease. server.py connects it to the network."""

import hashlib
import json

HEARTBEAT, LEASE = 0.1, 1.0
LEASE_MARGIN = 0.2  # for clocks that run at different rates
SNAPSHOT_EVERY, CHUNK, WINDOW = 30, 20, 32


class Store:
    def __init__(self):
        self.data = {}
        self.sessions = {}  # client -> [seq, result] of its last command

    def apply(self, command):
        client, seq, (name, key, *args) = command["client"], command["seq"], command["op"]
        last_seq, last_result = self.sessions.get(client, (0, None))
        if seq <= last_seq:
            return last_result
        result = name == "write" or self.data.get(key) == args[0]
        if result:
            self.data[key] = args[-1]
        self.sessions[client] = [seq, result]
        return result

    def dump(self):
        return [
            [table, key, value] for table in ("data", "sessions") for key, value in sorted(getattr(self, table).items())
        ]

    def load(self, rows):
        self.data, self.sessions = {}, {}
        for table, key, value in rows:
            getattr(self, table)[key] = value

    def digest(self):
        return hashlib.sha1(json.dumps(self.dump()).encode()).hexdigest()


class Node:
    def __init__(self, me, size, storage, send, clock, random, say):
        self.me, self.size, self.majority = me, size, size // 2 + 1
        self.storage, self.send, self.clock, self.random, self.say = storage, send, clock, random, say
        self.promised, self.votes, self.decided = 0, {}, {}
        self.role, self.ballot, self.highest = "follower", 0, 0
        self.store, self.waiters = Store(), {}
        self.incoming, self.next_fetch = None, 0
        self.grantee, self.granted_until = None, 0
        self.recover()
        self.reset_timer()

    # Storage

    def recover(self):
        self.snapshot = (self.storage.read("snapshot") or [{"slot": 0, "rows": []}])[0]
        self.store.load(self.snapshot["rows"])
        self.applied = self.base
        for kind, *fields in self.storage.read("wal"):
            if kind == "promise":
                self.promised = fields[0]
            elif kind == "vote":
                self.votes[fields[0]] = fields[1:]
            elif kind == "decided":
                self.decided[fields[0]] = fields[1]
            elif kind == "decided-as-voted":
                self.decided[fields[0]] = self.votes[fields[0]][1]
        self.checkpoint()  # what we have read may not have been synced
        while self.applied + 1 in self.decided:
            self.applied += 1
            if self.decided[self.applied]:
                self.store.apply(self.decided[self.applied])
        if self.promised:
            self.granted_until = self.clock() + LEASE

    def checkpoint(self):
        self.votes = {slot: vote for slot, vote in self.votes.items() if slot > self.base}
        self.decided = {slot: value for slot, value in self.decided.items() if slot > self.base}
        self.storage.replace("snapshot", [self.snapshot])
        self.storage.replace(
            "wal",
            [
                ["promise", self.promised],
                *(["vote", slot, *vote] for slot, vote in self.votes.items()),
                *(["decided", slot, value] for slot, value in self.decided.items()),
            ],
        )

    @property
    def base(self):
        return self.snapshot["slot"]

    # Messages

    def tell(self, peer, kind, **fields):
        message = {"kind": kind, "from": self.me, "applied": self.applied, **fields}
        if peer == self.me:
            self.receive(message)
        else:
            self.send(peer, message)

    def broadcast(self, kind, **fields):
        for offset in range(self.size):  # to ourselves first
            self.tell((self.me + offset) % self.size, kind, **fields)

    def receive(self, message):
        getattr(self, "on_" + message["kind"])(message["from"], message)
        if message["applied"] > self.applied and self.clock() >= self.next_fetch:
            self.next_fetch = self.clock() + HEARTBEAT
            self.tell(message["from"], "fetch")

    def reset_timer(self):
        self.deadline = max(self.clock() + 0.2, self.granted_until) + 0.5 * self.random()

    def tick(self):
        if self.clock() < self.deadline:
            return
        if self.role == "leader":
            self.deadline = self.clock() + HEARTBEAT
            self.broadcast("heartbeat", ballot=self.ballot, sent=self.clock())
            for slot, proposal in list(self.proposals.items()):
                if self.clock() - proposal["at"] > HEARTBEAT:
                    self.broadcast("accept", ballot=self.ballot, slot=slot, value=proposal["value"])
        else:
            self.ballot = (max(self.promised, self.highest) // 10 + 1) * 10 + self.me
            self.role, self.promises, self.start = "candidate", {}, self.applied + 1
            self.reset_timer()
            self.broadcast("prepare", ballot=self.ballot, start=self.start)

    # Acceptor

    def admit(self, peer, ballot):
        if ballot < self.promised:
            self.tell(peer, "nack", ballot=self.promised)
            return False
        if ballot > self.promised:
            self.promised = ballot
            self.storage.append([["promise", ballot]])
            self.say(f"promised {ballot}")
            if peer != self.me:
                self.step_down()
        return True

    def on_prepare(self, peer, message):
        if self.clock() < self.granted_until and peer != self.grantee:
            return
        if message["start"] <= self.base:  # those votes are gone, so it has to catch up first
            self.tell(peer, "nack", ballot=self.promised)
            return
        if self.admit(peer, message["ballot"]):
            votes = [[slot, *vote] for slot, vote in self.votes.items() if slot >= message["start"]]
            self.tell(peer, "promise", ballot=message["ballot"], votes=votes)

    def on_accept(self, peer, message):
        ballot, slot, value = message["ballot"], message["slot"], message["value"]
        if self.admit(peer, ballot) and slot > self.base:
            if self.votes.get(slot) != [ballot, value]:
                self.votes[slot] = [ballot, value]
                self.storage.append([["vote", slot, ballot, value]])
                self.say(f"accepted {slot} {ballot} {json.dumps(value, sort_keys=True)}")
            self.tell(peer, "accepted", ballot=ballot, slot=slot)

    def on_heartbeat(self, peer, message):
        if self.admit(peer, message["ballot"]):
            self.grantee, self.granted_until = peer, self.clock() + LEASE
            if peer != self.me:
                self.reset_timer()
            self.tell(peer, "grant", ballot=message["ballot"], sent=message["sent"])

    # Proposer

    def step_down(self):
        self.role, self.waiters = "follower", {}
        self.reset_timer()

    def on_nack(self, peer, message):
        self.highest = max(self.highest, message["ballot"])
        if self.role != "follower" and message["ballot"] > self.ballot:
            self.step_down()

    def on_promise(self, peer, message):
        if self.role != "candidate" or message["ballot"] != self.ballot:
            return
        self.promises[peer] = message["votes"]
        if len(self.promises) < self.majority:
            return
        reported = sorted((vote for votes in self.promises.values() for vote in votes), key=lambda vote: vote[1])
        values = {slot: value for slot, _, value in reported}
        self.role, self.proposals, self.grants, self.deadline = "leader", {}, [0] * self.size, 0
        self.inherited = self.last_slot = max([self.start - 1, *values])
        for slot in range(self.start, self.inherited + 1):
            self.propose(slot, values.get(slot))
        self.tick()

    def propose(self, slot, value):
        if slot > self.applied and slot not in self.decided:
            self.proposals[slot] = {"value": value, "voters": set(), "at": self.clock()}
            self.broadcast("accept", ballot=self.ballot, slot=slot, value=value)

    def on_accepted(self, peer, message):
        slot = message["slot"]
        if self.role == "leader" and message["ballot"] == self.ballot and slot in self.proposals:
            self.proposals[slot]["voters"].add(peer)
            if len(self.proposals[slot]["voters"]) >= self.majority:
                self.broadcast("decide", values=[[slot, self.proposals.pop(slot)["value"]]])

    def on_grant(self, peer, message):
        if self.role == "leader" and message["ballot"] == self.ballot:
            self.grants[peer] = max(self.grants[peer], message["sent"] + LEASE - LEASE_MARGIN)

    def has_lease(self):
        return self.clock() < sorted(self.grants)[-self.majority]

    # Learner

    def on_decide(self, peer, message):
        for slot, value in message["values"]:
            if slot > self.applied and slot not in self.decided:
                self.decided[slot] = value
                as_voted = slot in self.votes and self.votes[slot][1] == value
                self.storage.append([["decided-as-voted", slot] if as_voted else ["decided", slot, value]], sync=False)
        self.apply_decided()

    def apply_decided(self):
        while self.applied + 1 in self.decided:
            self.applied += 1
            command = self.decided[self.applied]
            self.say(f"decided {self.applied} {json.dumps(command, sort_keys=True)}")
            if command:
                result = self.store.apply(command)
                reply = self.waiters.pop((command["client"], command["seq"]), None)
                if reply:
                    reply({"seq": command["seq"], "result": result})
        if self.role == "leader":
            self.proposals = {slot: one for slot, one in self.proposals.items() if slot > self.applied}
        if self.applied - self.base >= SNAPSHOT_EVERY:
            self.snapshot = {"slot": self.applied, "rows": self.store.dump()}
            self.checkpoint()

    def on_fetch(self, peer, message):
        start = message["applied"] + 1
        if start > self.base:
            slots = range(start, min(self.applied + 1, start + WINDOW))
            self.tell(peer, "decide", values=[[slot, self.decided[slot]] for slot in slots])
            return
        rows = self.snapshot["rows"]
        chunks = [rows[offset : offset + CHUNK] for offset in range(0, len(rows), CHUNK)] or [[]]
        for number, chunk in enumerate(chunks):
            self.tell(peer, "chunk", slot=self.base, number=number, total=len(chunks), rows=chunk)

    def on_chunk(self, peer, message):
        slot, total = message["slot"], message["total"]
        if slot <= self.applied:
            return
        if not self.incoming or self.incoming["slot"] != slot:
            self.incoming = {"slot": slot, "total": total, "chunks": {}}
        chunks = self.incoming["chunks"]
        chunks[message["number"]] = message["rows"]
        if len(chunks) == self.incoming["total"]:
            self.snapshot = {"slot": slot, "rows": [row for number in range(total) for row in chunks[number]]}
            self.incoming = None
            self.checkpoint()
            self.store.load(self.snapshot["rows"])
            self.applied = slot
            self.say(f"installed snapshot {slot}")
            self.apply_decided()

    # The service

    def request(self, command, reply):
        name, seq = command["op"][0], command["seq"]
        if name == "digest":
            reply({"seq": seq, "result": self.store.digest()})
        elif self.role != "leader":
            reply({"seq": seq, "redirect": self.grantee})
        elif name == "read" and self.has_lease() and self.applied >= self.inherited:
            reply({"seq": seq, "result": self.store.data.get(command["op"][1])})
        elif name == "read" or len(self.proposals) >= WINDOW:
            reply({"seq": seq, "redirect": None})
        else:
            self.waiters[command["client"], seq] = reply
            self.last_slot = max(self.last_slot, self.applied) + 1
            self.propose(self.last_slot, command)
