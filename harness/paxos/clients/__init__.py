"""Clients and the operator of the built-in Paxos."""
