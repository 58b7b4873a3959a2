"""Explain a violation: the name of the anomaly, its operations and nodes, and the faults around it."""
