"""Finds the cause of each part of an outage (``harness/runs/record/outage_causes.py``)."""
