"""Everything that knows the built-in Paxos. Generic code reaches it only through ``plugin.py``."""
