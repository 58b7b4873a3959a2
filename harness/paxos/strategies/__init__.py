"""Strategies that know the protocol of the built-in Paxos. They are registered by name in ``nemesis.strategies``."""
