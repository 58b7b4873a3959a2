"""The ``torture`` commands: one module for each, with its ``command``, and the options and output that they share."""
