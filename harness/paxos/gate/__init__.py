"""The regression gate for a change to the built-in Paxos. Start with ``judge``.

This package imports no ``paxos_impl`` code, which may be broken. ``harness.paxos.meters`` runs it, in other processes.
"""
