"""Harness code for the built-in Paxos alone. Generic code reaches it only through ``harness/plugins/paxos.toml``."""
