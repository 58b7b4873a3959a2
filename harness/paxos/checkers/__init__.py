"""Checkers for the recorded internals of the built-in Paxos: its log, ballots and sessions."""
