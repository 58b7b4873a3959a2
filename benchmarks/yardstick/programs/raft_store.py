"""What a node of the Raft keeps on disk. The snapshot covers the entries up to `base`, and the first index is 1."""


class Store:
    def __init__(self, journal):
        self.journal = journal
        self.term = 0
        self.voted_for = None
        self.base = 0
        self.base_term = 0
        self.table = None
        self.entries = []

    def last(self):
        return self.base + len(self.entries)

    def entry(self, index):
        return self.entries[index - self.base - 1]

    def term_at(self, index):
        """None if the log does not have this index."""
        if index == self.base:
            return self.base_term
        if self.base < index <= self.last():
            return self.entry(index)[0]
        return None

    def after(self, index, count):
        start = index - self.base
        return self.entries[start : start + count]

    def recover(self):
        snapshot, records = self.journal.recover()
        for record in records:
            self.replay(record)
        if snapshot:
            index, term, self.table = snapshot
            if index > self.base:  # a crash has interrupted `compact`
                self.trim(index, term)

    def replay(self, record):
        match record:
            case ["term", term, voted_for]:
                self.term = term
                self.voted_for = voted_for
            case ["base", index, term]:
                self.base = index
                self.base_term = term
            case ["entry", index, term, value]:
                del self.entries[index - self.base - 1 :]
                self.entries.append([term, value])

    def write(self, record):
        self.journal.append(record)
        self.replay(record)

    def set_term(self, term, voted_for):
        self.write(["term", term, voted_for])
        self.journal.sync()

    def merge(self, first, entries):
        """An entry that conflicts with the log replaces the rest of it."""
        changed = False
        for index, (term, value) in enumerate(entries, first):
            if self.term_at(index) != term:
                self.write(["entry", index, term, value])
                changed = True
        if changed:
            self.journal.sync()

    def compact(self, index, term, table):
        self.journal.save_snapshot([index, term, table])
        self.table = list(table)
        self.trim(index, term)

    def trim(self, index, term):
        if self.term_at(index) == term:
            self.entries = self.entries[index - self.base :]
        else:
            self.entries = []
        self.base = index
        self.base_term = term
        records = [["term", self.term, self.voted_for], ["base", index, term]]
        records += [["entry", position, *entry] for position, entry in enumerate(self.entries, index + 1)]
        self.journal.rewrite(records)
