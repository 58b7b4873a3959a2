"""The load of a ``Consensus`` system: the values that are submitted to it."""
