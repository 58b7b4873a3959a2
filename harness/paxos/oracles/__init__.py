"""Oracles: invariant checks that see every event of a simulated run as it happens. ``all_oracles`` combines them.

An *agent* is a Paxos node, and ``inc`` its incarnation (the number of restarts). A ``told_X`` event means that the
agent sent message X, and ``heard_X`` that it received one. PMS is "Paxos Made Simple", and PTP "The Part-Time
Parliament". ``oracle.py`` describes the arguments of the ``on_KIND`` methods.
"""
