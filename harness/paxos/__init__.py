"""All harness code that is specific to the built-in Paxos. Generic code reaches it only through ``plugin.py``."""
