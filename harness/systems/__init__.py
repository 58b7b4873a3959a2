"""Systems under test: how their nodes start, and how clients talk to them."""
