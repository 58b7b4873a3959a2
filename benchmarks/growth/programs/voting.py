"""The example Paxos, with its promises and votes declared."""

from harness.examples.own_paxos import my_paxos


class Voting(my_paxos.MyPaxos):
    promised = r"promised (?P<instance>\d+) (?P<ballot>\d+)"
    accepted = r"accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>.*)"
