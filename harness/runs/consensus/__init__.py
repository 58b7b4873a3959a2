"""Plans and runs of a ``Consensus`` system."""
