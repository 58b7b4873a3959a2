"""The files that build servers and other programs read."""
