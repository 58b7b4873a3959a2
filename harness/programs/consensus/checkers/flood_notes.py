"""What a run records about a flood that outlasts its faults; see ``running/floods.py``."""

SPACED_NOTE = "repeats_spaced_out"
UNCALMED_NOTE = "flood_not_calmed"
"""The run has ended without a verdict on its recovery."""
