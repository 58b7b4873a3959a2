"""The ``torture`` commands: each has a module that defines ``command``.

The other modules hold shared options and output.
"""
