"""The strategy for a user's Paxos. It generates the faults of one run, within the system's fault model.

* ``search.py`` chooses the kind of run for a seed, and ``../steering.py`` prefers those that reach rare situations.
* ``scenarios.py`` generates episodes, which follow the printed steps. Most runs have those. ``catalogue.py`` says
  which apply to a program.
* ``noise.py`` generates timed faults on noisy links, for the others.
* ``one_by_one.py`` generates the faults of a run in real time.
* ``time_scale.py`` derives all times from the trial's measurements.
"""
