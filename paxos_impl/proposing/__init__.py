"""The parts of a proposer. ``paxos_impl/proposer.py`` connects them, and ``phases.py`` has the textbook algorithm.

A part owns its state, and reports events through return values and callbacks.
"""
