"""Oracles: checks that see every step of a simulated run as it happens. ``all_oracles`` combines them and lists their
rules.
"""

from harness.moved import names_of

__getattr__ = names_of("harness.paxos.oracles.all_oracles")
