"""Keeps a series of runs on one build, while the user goes on changing its files.

``pins.py`` holds copies of the files, ``guard.py`` checks each run against them, and ``backends/restoring_mounts.py`` mounts
the copies of those that have changed.
"""
