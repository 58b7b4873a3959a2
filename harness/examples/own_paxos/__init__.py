"""A small Paxos and its system file, which `torture init --paxos` writes."""
