"""Finds the cause of each part of an outage (``harness/record/outage_causes.py``)."""
