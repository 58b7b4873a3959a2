"""The tools of an operator. ``desk`` and ``backup_server`` run in a node; ``console`` asks them over a ``link``."""
