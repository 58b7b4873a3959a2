"""The regression gate for a change to the built-in Paxos. Start with ``judge``.

The judged code may crash or hang, so only ``harness.paxos.meters`` runs it, in other processes.
"""
