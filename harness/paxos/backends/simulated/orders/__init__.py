"""Runs the steps of a plan without a clock (``nemesis/steps.py``), on the simulator's nodes, disks and oracles."""
