"""Checkers that read the built-in Paxos's own record: decrees, ballots, sessions."""
