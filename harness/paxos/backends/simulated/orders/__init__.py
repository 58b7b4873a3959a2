"""Runs a plan without a clock (``nemesis/plan/clockless_steps.py``) on the simulator's nodes, disks and oracles."""
