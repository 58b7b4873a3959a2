"""The parts of ``harness/systems/compose.py``, which translates a Compose project into a system file."""
