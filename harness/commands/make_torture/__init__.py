"""`make torture`: four tests of the built-in Paxos, whose result fits one screen."""
