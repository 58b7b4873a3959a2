"""Everything that knows the built-in Paxos. Generic code reaches it only by name, through the registries."""
