"""Strategies that know the protocol of the built-in Paxos. They are listed in ``catalogue.py``."""
