"""The default strategy for users' systems: a search that learns the program while it runs.

A run is a sequence of *episodes*. ``composer`` builds each from independent parts, and a verification follows it:

* ``backgrounds``: a condition that holds meanwhile, such as a lagging minority or slow disks;
* ``stimuli``: what makes the system leave its steady state, such as an election or an operator action;
* ``strikes``: a fault at one of the sites that this stimulus is known to reach (see ``nemesis/sites.py``);
* ``follow_ups``: what turns the damage into a visible failure, such as making the cluster depend on the struck node.

``memory`` holds what has been seen and tried, also by earlier runs. ``episode`` is the vocabulary of the parts,
and ``scheduler`` carries the episodes out. No part knows a protocol or a particular bug.
"""
