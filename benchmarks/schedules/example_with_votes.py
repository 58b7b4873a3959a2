"""The Paxos of the tutorial, with its acceptors' patterns."""

from harness.examples.own_paxos import my_paxos


class WithVotes(my_paxos.MyPaxos):
    promised = r"promised (?P<instance>\d+) (?P<ballot>\d+)"
    accepted = r"accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>.*)"
