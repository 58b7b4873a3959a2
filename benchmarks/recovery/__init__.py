"""Whether the service of the built-in Paxos returns to its earlier level after a short fault."""
