"""Reproduces known bugs and documented limitations of real systems. To add one, add a row to ``rows.toml``.

``releases`` has the bugs that a later release has fixed, which the search must find without any settings of their own.
"""
