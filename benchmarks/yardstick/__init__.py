"""Scores the search of a user's Paxos on mechanical mutants, whose harm a simulator proves."""
