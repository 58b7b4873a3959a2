"""The default strategy for users' systems: a search that learns the program while it runs.

A run is a sequence of *episodes*. ``composer`` builds each from independent parts, and a verification follows it:

* ``backgrounds``: a condition that holds throughout the episode, such as a lagging minority or slow disks;
* ``stimuli``: what makes the system leave its steady state, such as an election or an operator action;
* ``strikes``: a fault at a site (a file operation, log line or source line) that this stimulus is known to reach;
* ``follow_ups``: what turns the damage into a visible failure, such as making the cluster depend on the struck node.

``memory`` holds what this run and earlier runs have seen and tried. ``episode`` has the builder that all parts use, and
``scheduler`` runs the episodes. No part depends on a particular protocol or bug. Sites are defined in ``nemesis/sites.py``.
"""
