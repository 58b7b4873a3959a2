"""One run of a plan, from its start to its verdict."""
