"""The checks of a ``Consensus`` system, which rest on what its agents print."""
