"""The parts of a learner. ``paxos_impl/learner.py`` connects them."""
