"""Harness code for the built-in Paxos alone. Generic code reaches it through ``kind.py``."""
