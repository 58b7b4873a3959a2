"""Oracles that see every step while a simulated run goes on; ``all_oracles`` puts them together and lists their rules."""

from harness.moved import names_of

__getattr__ = names_of("harness.paxos.oracles.all_oracles")
