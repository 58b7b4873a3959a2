"""The acceptor of Paxos Made Simple."""

from paxos_impl.messages import NO_BALLOT


class PlainAcceptor:
    def __init__(self):
        self.promised = NO_BALLOT
        self.votes = {}
        """Slot -> the ballot and the value of the last vote."""

    def prepare(self, ballot):
        """Returns whether it has promised."""
        self.promised = max(self.promised, ballot)
        return ballot == self.promised

    def accept(self, ballot, slot, value):
        """Returns whether it has voted."""
        if not self.prepare(ballot):
            return False
        self.votes[slot] = (ballot, value)
        return True

    def has_voted_since(self, ballot):
        return any(voted >= ballot for voted, _ in self.votes.values())
