"""Mutation testing of the built-in Paxos: which planted bugs (mutants) the harness finds, how fast, and by which rule.

A *schedule* is one simulated run. A *trial* runs schedules from its own range of seeds until one *kills* (detects) the
bug; otherwise the bug *survives*. The results for all bugs and strategies form the *kill matrix*.
"""
