"""The default strategy for users' systems: a search that learns the program while it runs.

A run is a sequence of *episodes* (``episode``), each followed by a verification. Those of the ``table`` hit each step
of the program with each fault. ``composer`` builds the others from four lists of parts, which know each other
only by their traits (``parts``):

* ``stimuli``: what makes the system leave its steady state, such as an election or an operator action;
* ``backgrounds``: a condition that holds meanwhile, such as a lagging minority or slow disks;
* ``strikes``: a fault at a site (``nemesis/sites.py``) that the stimulus is known to reach;
* ``follow_ups``: what turns the damage into a visible failure, such as making the cluster depend on the struck node.

A part is a function that reads a ``scene`` and writes faults to its own ``script``, so it can be called without a run.

Whatever the search can choose to play is a ``scenario``: a stimulus from the ``catalogue``, or one of the ``sweeps`` and
``transfers``, which aim at untested sites. ``turns`` has the rule that chooses, and ``features`` what a run leaves
out. ``scheduler`` drives a run, ``player`` one episode, and ``memory`` holds what the campaign has seen and tried.

The search adapts to the program. ``effects`` checks what a stimulus has achieved, ``ladders`` lengthens it until that
is enough, and ``sizes`` and ``fitting`` find the system's limits.
"""
