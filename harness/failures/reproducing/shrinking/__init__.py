"""Shrinking: the smallest plan that still fails in the same way.

``shrinker.py`` drives a shrink on any backend, and lists its steps. ``runs.py`` and ``clock.py`` run and time its plans,
``checkpoint.py`` saves its progress, and ``output.py`` writes its result.
The kind of system supplies the *tactics*, which propose smaller plans.

``tactics.py`` has those for black-box systems. Its steps are ``isolation.py``, ``recognition.py``, ``remover.py`` and
``refiner.py``, and the other modules make their candidates.
"""
