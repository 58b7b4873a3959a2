"""A bank on Raft. The logic of one node; server.py connects it to the network."""

import hashlib
import json

HEARTBEAT, ELECTION = 0.1, 0.6
SNAPSHOT_EVERY, BATCH = 30, 16


class Bank:
    def __init__(self):
        self.accounts = {}  # empty accounts are not stored
        self.sessions = {}  # client -> (seq, result) of its last command

    def apply(self, command):
        client, seq = command["client"], command["seq"]
        last_seq, last_result = self.sessions.get(client, (0, None))
        if seq <= last_seq:
            return last_result
        result = self.execute(*command["op"])
        self.sessions[client] = (seq, result)
        return result

    def execute(self, name, account, *args):
        balance = self.balance(account)
        if name == "add":
            self.accounts[account] = balance + args[0]
            return self.accounts[account]
        if name == "cas":
            if balance == args[0]:
                self.accounts[account] = args[1]
            return balance == args[0]
        if name == "drain":
            return self.accounts.pop(account, 0)
        return None

    def balance(self, account):
        return self.accounts.get(account, 0)

    def dump(self):
        return {"accounts": dict(self.accounts), "sessions": dict(self.sessions)}

    def load(self, state):
        self.accounts = dict(state["accounts"])
        self.sessions = {int(client): tuple(last) for client, last in state["sessions"].items()}

    def digest(self):
        return hashlib.sha1(json.dumps(self.accounts, sort_keys=True).encode()).hexdigest()


class Node:
    def __init__(self, me, size, storage, send, clock, random, say):
        self.me, self.peers = me, [n for n in range(size) if n != me]
        self.majority = size // 2 + 1
        self.storage, self.send, self.clock, self.random, self.say = storage, send, clock, random, say
        self.role, self.leader = "follower", None
        self.term, self.vote, self.log = 0, None, []  # the log holds [term, command] after the snapshot
        self.bank = Bank()
        self.waiters, self.reads, self.round = {}, [], 0
        self.recover()
        self.reset_timer()

    # Storage

    def recover(self):
        empty = {"index": 0, "term": 0, "state": Bank().dump()}
        self.snapshot = (self.storage.read("snapshot") or [empty])[0]
        self.bank.load(self.snapshot["state"])
        self.commit = self.applied = self.base
        entries = {}
        for kind, *fields in self.storage.read("wal"):
            if kind == "term":
                self.term, self.vote = fields
            else:
                entries = {index: entry for index, entry in entries.items() if index < fields[0]}
                entries[fields[0]] = fields[1]
        if self.base not in entries or entries[self.base][0] == self.snapshot["term"]:
            self.log = [entries[index] for index in sorted(entries) if index > self.base]
        self.checkpoint()  # what we have read may not have been synced

    def checkpoint(self):
        self.storage.replace("snapshot", [self.snapshot])
        entries = [["entry", index, entry] for index, entry in enumerate(self.log, self.base + 1)]
        self.storage.replace("wal", [["term", self.term, self.vote], *entries])

    def set_term(self, term, vote):
        self.term, self.vote = term, vote
        self.storage.append([["term", term, vote]])

    def store(self, first, entries):
        self.log[first - self.base - 1 :] = entries
        self.storage.append([["entry", index, entry] for index, entry in enumerate(entries, first)])

    @property
    def base(self):
        return self.snapshot["index"]

    @property
    def last(self):
        return self.base + len(self.log)

    def term_at(self, index):
        return self.snapshot["term"] if index == self.base else self.log[index - self.base - 1][0]

    # Elections

    def reset_timer(self):
        self.deadline = self.clock() + ELECTION * (1 + self.random())

    def tell(self, peer, kind, **fields):
        self.send(peer, {"kind": kind, "from": self.me, "term": self.term, **fields})

    def tick(self):
        if self.clock() < self.deadline:
            return
        if self.role == "leader":
            self.broadcast()
            return
        self.role, self.leader, self.voters = "candidate", None, {self.me}
        self.set_term(self.term + 1, self.me)
        self.reset_timer()
        for peer in self.peers:
            self.tell(peer, "ask", last=[self.term_at(self.last), self.last])

    def receive(self, message):
        if message["term"] > self.term:
            self.set_term(message["term"], None)
            self.step_down()
        if message["term"] == self.term:
            getattr(self, "on_" + message["kind"])(message["from"], message)
        elif message["kind"] != "newer":
            self.tell(message["from"], "newer")

    def on_newer(self, peer, message):
        pass

    def step_down(self):
        if self.role == "leader":
            self.reset_timer()
        self.role, self.leader = "follower", None
        pending = [read["reply"] for read in self.reads] + list(self.waiters.values())
        self.reads, self.waiters = [], {}
        for reply in pending:
            reply({"redirect": None})

    def on_ask(self, peer, message):
        if self.vote in (None, peer) and message["last"] >= [self.term_at(self.last), self.last]:
            self.set_term(self.term, peer)
            self.reset_timer()
            self.tell(peer, "granted")

    def on_granted(self, peer, message):
        if self.role != "candidate":
            return
        self.voters.add(peer)
        if len(self.voters) >= self.majority:
            self.role, self.leader = "leader", self.me
            self.next = dict.fromkeys(self.peers, self.last + 1)
            self.match = dict.fromkeys(self.peers, 0)
            self.seen_round = dict.fromkeys(self.peers, 0)
            self.store(self.last + 1, [[self.term, None]])
            self.term_start = self.last
            self.broadcast()

    # Replication

    def broadcast(self):
        self.round += 1
        self.deadline = self.clock() + HEARTBEAT
        for peer in self.peers:
            self.replicate(peer)

    def replicate(self, peer):
        previous = self.next[peer] - 1
        if previous < self.base:
            self.next[peer] = self.base + 1
            self.tell(peer, "install", snapshot=self.snapshot, round=self.round)
            return
        entries = self.log[previous - self.base :][:BATCH]
        self.next[peer] += len(entries)
        self.tell(
            peer,
            "append",
            previous=previous,
            previous_term=self.term_at(previous),
            entries=entries,
            commit=self.commit,
            round=self.round,
        )

    def follow(self, peer):
        self.role, self.leader = "follower", peer
        self.reset_timer()

    def on_append(self, peer, message):
        self.follow(peer)
        previous, entries = message["previous"], message["entries"]
        if previous < self.base:
            self.tell(peer, "ack", ok=True, index=self.commit, round=message["round"])
            return
        if previous > self.last or self.term_at(previous) != message["previous_term"]:
            self.tell(peer, "ack", ok=False, index=self.commit, round=message["round"])
            return
        for offset, entry in enumerate(entries):
            index = previous + 1 + offset
            if index > self.last or self.term_at(index) != entry[0]:
                self.store(index, entries[offset:])
                break
        self.tell(peer, "ack", ok=True, index=previous + len(entries), round=message["round"])
        self.commit = max(self.commit, min(message["commit"], previous + len(entries)))
        self.apply_committed()

    def on_install(self, peer, message):
        self.follow(peer)
        snapshot = message["snapshot"]
        index = snapshot["index"]
        if index > self.commit:
            matches = index <= self.last and self.term_at(index) == snapshot["term"]
            self.log = self.log[index - self.base :] if matches else []
            self.snapshot = snapshot
            self.checkpoint()
            self.bank.load(snapshot["state"])
            self.commit = self.applied = index
            self.say(f"installed snapshot {index}")
        self.tell(peer, "ack", ok=True, index=index, round=message["round"])

    def on_ack(self, peer, message):
        if self.role != "leader":
            return
        self.seen_round[peer] = max(self.seen_round[peer], message["round"])
        if message["ok"]:
            self.match[peer] = max(self.match[peer], message["index"])
            self.next[peer] = max(self.next[peer], self.match[peer] + 1)
            stored = sorted([self.last, *self.match.values()])[-self.majority]
            if stored > self.commit and self.term_at(stored) == self.term:
                self.commit = stored
                self.apply_committed()
            if self.next[peer] <= self.last:
                self.replicate(peer)
        else:  # the next broadcast resumes from here
            self.next[peer] = max(self.match[peer], message["index"]) + 1
        self.serve_reads()

    # The service

    def apply_committed(self):
        while self.applied < self.commit:
            self.applied += 1
            command = self.log[self.applied - self.base - 1][1]
            self.say(f"applied {self.applied} {json.dumps(command, sort_keys=True)}")
            result = self.bank.apply(command) if command else None
            reply = self.waiters.pop(self.applied, None)
            if reply:
                reply({"result": result})
        if self.applied - self.base >= SNAPSHOT_EVERY:
            snapshot = {"index": self.applied, "term": self.term_at(self.applied), "state": self.bank.dump()}
            self.log = self.log[self.applied - self.base :]
            self.snapshot = snapshot
            self.checkpoint()

    def request(self, command, reply):
        name = command["op"][0]
        if name == "digest":
            reply({"result": self.bank.digest()})
            return
        if self.role != "leader":
            reply({"redirect": self.leader})
            return
        if name == "balance":
            index = max(self.commit, self.term_start)
            self.reads.append({"index": index, "round": self.round + 1, "account": command["op"][1], "reply": reply})
        else:
            self.store(self.last + 1, [[self.term, command]])
            self.waiters[self.last] = reply
        self.broadcast()

    def serve_reads(self):
        confirmed = sorted([self.round, *self.seen_round.values()])[-self.majority]
        while self.reads and self.reads[0]["round"] <= confirmed and self.reads[0]["index"] <= self.applied:
            read = self.reads.pop(0)
            read["reply"]({"result": self.bank.balance(read["account"])})
