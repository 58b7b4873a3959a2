"""Consistency levels below linearizability, for registers and sets. Each key is checked separately."""
