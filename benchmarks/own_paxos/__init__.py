"""How soon the default search finds planted mistakes in small Paxos programs."""
