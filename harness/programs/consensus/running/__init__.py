"""One run of a system that prints its log: the procedure, and what it watches while the faults last."""
