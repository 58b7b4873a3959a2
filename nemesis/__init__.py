"""The nemesis: a strategy generates a plan, a scheduler waits for its triggers, and a fault is injected.

1. ``strategies/`` generate a plan from a seed, within what the system claims to survive (``tolerance/``).
2. ``plan/`` defines, reads and validates the plan, which is the whole run as data.
3. ``scheduling/`` begins each fault at its time, or when its trigger fires (``triggers/``).
4. ``targets/`` chooses the nodes, and the fault's file in ``faults/`` injects and heals it.
5. ``recovery/`` waits until the system works again, and ``wording/`` says what was done.

Faults act through ``backend_interface.py``. ``processes.py`` kills and pauses real processes.
"""
