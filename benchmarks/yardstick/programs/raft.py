"""Raft with pre-votes, without I/O. Messages arrive in order, and are lost only with their connection.

The leader streams entries to each follower. After a mismatch it probes for the end of their common log, and it sends the
pages of a snapshot if that end is compacted. Times are in ticks.
"""

FOLLOWER, POLLING, CANDIDATE, LEADER = "follower", "polling", "candidate", "leader"
ELECTION_TICKS = (10, 20)
HEARTBEAT_TICKS = 2
LEASE_TICKS = 8
PAGE_RETRY_TICKS = 4
WINDOW = 8
MAX_UNCOMMITTED = 64
BATCH = 4
PAGE = 3
SNAPSHOT_EVERY = 20


class Progress:
    """What the leader knows of a follower."""

    def __init__(self, sent):
        self.sent = sent
        self.match = 0
        self.probing = True
        self.snapshot = None  # in transfer
        self.offset = 0
        self.retry_at = 0


class Replica:
    def __init__(self, me, nodes, store, machine, host):
        self.me = me
        self.peers = [node for node in nodes if node != me]
        self.quorum = len(nodes) // 2 + 1
        self.store = store
        self.machine = machine
        self.host = host
        self.ticks = 0
        self.election_at = 0
        self.heard_at = 0
        self.role = FOLLOWER
        self.leader = None
        self.supporters = set()
        self.progress = {}
        self.applied = 0
        self.traced = (0, 0)  # the term and index of the last printed vote
        self.incoming_index = 0
        self.incoming = []

    def start(self):
        self.store.recover()
        if self.store.table:
            self.restore()
        self.postpone_election()

    def send(self, node, kind, *fields):
        self.host.send(node, (kind, self.store.term, *fields))

    def receive(self, sender, kind, term, *fields):
        if term > self.store.term:
            self.store.set_term(term, None)
            self.follow(None)
        if term == self.store.term:
            getattr(self, f"on_{kind}")(sender, *fields)
        else:
            self.send(sender, "outdated")

    def on_outdated(self, sender):
        """Only its term matters."""

    def tick(self):
        self.ticks += 1
        if self.role != LEADER:
            if self.ticks >= self.election_at:
                self.canvass(POLLING, "poll")
        elif self.ticks % HEARTBEAT_TICKS == 0:
            for peer in self.peers:
                self.heartbeat(peer)

    # Elections

    def postpone_election(self):
        self.election_at = self.ticks + self.host.random.randint(*ELECTION_TICKS)

    def follow(self, leader):
        self.role = FOLLOWER
        self.leader = leader
        if leader is not None:
            self.heard_at = self.ticks
            self.postpone_election()

    def canvass(self, role, question):
        self.role = role
        self.leader = None
        self.supporters = {self.me}
        self.postpone_election()
        last = self.store.last()
        for peer in self.peers:
            self.send(peer, question, self.store.term_at(last), last)

    def is_up_to_date(self, term, index):
        last = self.store.last()
        last_term = self.store.term_at(last)
        return term > last_term or (term == last_term and index >= last)

    def on_poll(self, sender, last_term, last):
        has_leader = self.role == LEADER or (self.leader is not None and self.ticks < self.heard_at + LEASE_TICKS)
        if not has_leader and self.is_up_to_date(last_term, last):
            self.send(sender, "willing")

    def on_willing(self, sender):
        if self.role == POLLING and self.has_quorum_with(sender):
            self.vote(self.store.term + 1, self.me)
            self.canvass(CANDIDATE, "elect")

    def on_elect(self, sender, last_term, last):
        if self.store.voted_for in (None, sender) and self.is_up_to_date(last_term, last):
            self.vote(self.store.term, sender)
            self.postpone_election()
            self.send(sender, "granted")

    def vote(self, term, candidate):
        self.store.set_term(term, candidate)
        self.host.trace(f"promised {term}")

    def on_granted(self, sender):
        if self.role == CANDIDATE and self.has_quorum_with(sender):
            self.role = LEADER
            self.leader = self.me
            self.host.trace(f"leads term {self.store.term}")
            self.progress = {peer: Progress(self.store.last()) for peer in self.peers}
            self.extend("NOOP")
            for peer in self.peers:
                self.heartbeat(peer)

    def has_quorum_with(self, supporter):
        self.supporters.add(supporter)
        return len(self.supporters) >= self.quorum

    # The leader

    def submit(self, value):
        if self.role == LEADER:
            self.on_request(self.me, value)
        elif self.leader is not None:
            self.send(self.leader, "request", value)

    def on_request(self, sender, value):
        if self.role == LEADER and self.store.last() - self.applied < MAX_UNCOMMITTED:
            self.extend(value)
            for peer in self.peers:
                self.stream(peer)

    def extend(self, value):
        self.store.merge(self.store.last() + 1, [[self.store.term, value]])
        self.trace(self.store.last())

    def stream(self, peer):
        progress = self.progress[peer]
        while not progress.probing and self.store.base <= progress.sent < min(
            self.store.last(), progress.match + WINDOW
        ):
            entries = self.store.after(progress.sent, BATCH)
            self.send_entries(peer, progress.sent, entries)
            progress.sent += len(entries)

    def send_entries(self, peer, previous, entries):
        self.send(peer, "append", previous, self.store.term_at(previous), entries, self.applied)

    def heartbeat(self, peer):
        progress = self.progress[peer]
        if progress.sent >= self.store.base:
            self.send_entries(peer, progress.sent, [])
        elif progress.snapshot is None:
            progress.snapshot = (self.store.base, self.store.base_term, self.store.table)
            progress.offset = 0
            self.send_page(peer)
        elif self.ticks >= progress.retry_at:
            self.send_page(peer)

    def send_page(self, peer):
        progress = self.progress[peer]
        index, term, table = progress.snapshot
        progress.retry_at = self.ticks + PAGE_RETRY_TICKS
        self.send(peer, "page", index, term, progress.offset, table[progress.offset : progress.offset + PAGE])

    def on_paged(self, sender, index, offset):
        if self.role != LEADER:
            return
        progress = self.progress[sender]
        if progress.snapshot and progress.snapshot[0] == index and offset != progress.offset:
            progress.offset = offset
            self.send_page(sender)

    def on_mismatch(self, sender, previous, last):
        if self.role != LEADER:
            return
        progress = self.progress[sender]
        if previous <= progress.match or (progress.probing and previous != progress.sent):
            return
        progress.probing = True
        progress.sent = max(progress.match, min(previous - 1, last))
        self.heartbeat(sender)

    def on_appended(self, sender, match):
        if self.role != LEADER:
            return
        progress = self.progress[sender]
        progress.match = max(progress.match, match)
        progress.sent = max(progress.sent, match)
        if match == progress.sent:
            progress.probing = False
        if progress.snapshot and match >= progress.snapshot[0]:
            progress.snapshot = None
        self.stream(sender)
        matches = sorted([self.store.last(), *(other.match for other in self.progress.values())])
        stored_by_quorum = matches[-self.quorum]
        if self.store.term_at(stored_by_quorum) == self.store.term:
            self.commit(stored_by_quorum)

    # Followers

    def on_append(self, sender, previous, previous_term, entries, committed):
        self.follow(sender)
        if previous < self.store.base:
            self.send(sender, "appended", self.store.base)
        elif self.store.term_at(previous) != previous_term:
            self.send(sender, "mismatch", previous, self.store.last())
        else:
            self.store.merge(previous + 1, entries)
            match = previous + len(entries)
            self.trace(match)
            self.send(sender, "appended", match)
            self.commit(min(committed, match))

    def on_page(self, sender, index, term, offset, rows):
        self.follow(sender)
        if index <= self.applied:
            self.send(sender, "appended", self.applied)
            return
        if index != self.incoming_index:
            self.incoming_index = index
            self.incoming = []
        if offset == len(self.incoming):
            self.incoming += rows
        if len(self.incoming) < self.machine.SIZE:
            self.send(sender, "paged", index, len(self.incoming))
            return
        self.store.compact(index, term, self.incoming)
        self.restore()
        self.send(sender, "appended", index)

    # All nodes

    def restore(self):
        self.machine.restore(self.store.table)
        self.applied = self.store.base

    def commit(self, index):
        while self.applied < index:
            self.applied += 1
            self.machine.execute(self.applied, self.store.entry(self.applied)[1])
        if self.applied - self.store.base >= SNAPSHOT_EVERY:
            self.store.compact(self.applied, self.store.term_at(self.applied), self.machine.table)

    def trace(self, index):
        """Print the votes that an entry of the current term stands for: for itself, and for the open ones before it."""
        term = self.store.term
        if self.store.term_at(index) == term and (term, index) > self.traced:
            printed = self.traced[1] if self.traced[0] == term else 0
            for voted in range(max(printed, self.applied) + 1, index + 1):
                self.host.trace(f"accepted {voted} {term} {self.store.entry(voted)[1]}")
            self.traced = (term, index)
