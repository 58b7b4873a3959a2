"""Members: who votes in each slot, after any order of decrees."""

from hypothesis import given
from hypothesis import strategies as st

from paxos_impl.extensions.decrees import MEMBER
from paxos_impl.extensions.members import Change, Members
from paxos_impl.messages import NO_NODE, Command
from paxos_impl.state.kv import KeyValueStore
from paxos_impl.state.sessions import APPLIED, StateMachine
from tests.models.scripts import examples, play, scripts, step

FOUNDERS = (0, 1)
NODES = (0, 1, 2)


def new_machine(window):
    machine = StateMachine(KeyValueStore(), 10)
    machine.members = Members(FOUNDERS, window)
    return machine


class Membership:
    def __init__(self, window):
        self.window = window
        self.real = new_machine(window)
        self.slot = 1
        self.history = [(0, dict.fromkeys(FOUNDERS, 0))]
        """The first slot and the members of every membership. Nothing is ever dropped."""

    def members_at(self, slot):
        return [members for first, members in self.history if first <= slot][-1]

    def decide(self, decree, members, takes_effect):
        assert (self.real.execute(self.slot, 0, decree).how == APPLIED) == takes_effect
        if takes_effect:
            self.history.append((self.slot + self.window, members))

    @step(weight=4, add=(NO_NODE, *NODES), since=(0, 2), remove=(NO_NODE, *NODES), is_current=(True, True, False))
    def change(self, add, since, remove, is_current):
        if add == remove:
            return
        first, latest = self.history[-1]
        named, _ = self.history[-1] if is_current else self.history[-2:][0]
        members = {add: since, **latest}
        members.pop(NO_NODE, None)
        members.pop(remove, None)
        is_a_change = bool(members) and members != latest
        decree = Change(add, since, remove, named).decree(1, 1)
        self.decide(decree, members, is_a_change and named == first <= self.slot)

    @step(weight=2, node=NODES, since=(1, 2, 3))
    def readmit(self, node, since):
        _, latest = self.history[-1]
        is_new = node in latest and since > latest[node]
        self.decide(Command(1, 1, 0, MEMBER, str(node), str(since)), {**latest, node: since}, is_new)

    @step(weight=4)
    def next_slot(self):
        self.slot += 1

    @step()
    def restore_snapshot(self):
        snapshot = self.real.image(self.slot, 0)
        self.real = new_machine(self.window)
        self.real.restore(snapshot)

    def check(self):
        real = self.real.members
        assert (real.last_change, real.latest) == self.history[-1]
        for slot in range(self.slot, self.slot + self.window + 2):
            assert real.at(slot) == self.members_at(slot)
            assert real.since(slot) == [real.at(slot), *(members for first, members in self.history if first > slot)]
        for node, since in real.latest.items():
            admitted = [first for first, members in self.history[1:] if members.get(node) == since]
            if admitted and admitted[0] >= self.slot:  # earlier memberships may have been dropped
                assert real.first_slot_of(node, since) == admitted[0]


@examples(100)
@given(st.integers(1, 3), scripts(Membership))
def test_members_of_open_slots_follow_the_decrees(window, script):
    play(Membership(window), script)
