"""What a node of the Multi-Paxos keeps on disk. The snapshot covers the slots below `base`."""


class Store:
    def __init__(self, journal):
        self.journal = journal
        self.promised = 0
        self.votes = {}
        self.chosen = {}
        self.base = 0
        self.table = None

    def recover(self):
        snapshot, records = self.journal.recover()
        for record in records:
            self.replay(record)
        if snapshot:
            self.adopt(*snapshot)

    def replay(self, record):
        match record:
            case ["promise", ballot]:
                self.promised = max(self.promised, ballot)
            case ["vote", slot, ballot, value]:
                self.promised = max(self.promised, ballot)
                self.votes[slot] = [ballot, value]
            case ["chosen", slot, value]:
                self.chosen[slot] = value

    def write(self, record):
        self.journal.append(record)
        self.replay(record)

    def promise(self, ballot):
        if ballot > self.promised:
            self.write(["promise", ballot])
            self.journal.sync()

    def vote(self, slot, ballot, value):
        if self.votes.get(slot) != [ballot, value]:
            self.write(["vote", slot, ballot, value])
            self.journal.sync()

    def choose(self, slot, value):
        """Needs no sync, because a quorum still has the votes."""
        if slot >= self.base and slot not in self.chosen:
            self.write(["chosen", slot, value])

    def compact(self, base, table):
        self.journal.save_snapshot([base, table])
        self.adopt(base, table)
        records = [["promise", self.promised]]
        records += [["vote", slot, ballot, value] for slot, (ballot, value) in self.votes.items()]
        records += [["chosen", slot, value] for slot, value in self.chosen.items()]
        self.journal.rewrite(records)

    def adopt(self, base, table):
        self.base = base
        self.table = list(table)
        self.votes = {slot: vote for slot, vote in self.votes.items() if slot >= base}
        self.chosen = {slot: value for slot, value in self.chosen.items() if slot >= base}
