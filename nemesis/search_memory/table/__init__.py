"""The table of steps and faults, as a campaign stores it."""
