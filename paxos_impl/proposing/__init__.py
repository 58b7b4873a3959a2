"""The parts of a proposer. ``paxos_impl/proposer.py`` connects them, and ``phases.py`` has the textbook algorithm."""
