"""The root file system of a node."""
