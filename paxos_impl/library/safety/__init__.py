"""Keeps a user's data through mistakes in their class. ``parts.py`` puts these checks into an agent.

* Snapshots: ``snapshots.py`` decides when to check one, and ``faithful.py`` does so, with ``outside.py``.
* Running replicas: ``peer_states.py`` compares their states, and ``watchdog.py`` names a command that hangs.
* Stopping: ``signals.py`` keeps a signal out of the user's code.
* Replays: ``learners.py`` records a ``history.py``, against which ``replay.py`` tries the code before a start.
  ``state_sums.py`` records the effect of commands. Where it has not, ``unverified.py`` compares their ``inputs.py``.
* Upgrades: ``code.py`` names a node's code, and ``versions.py`` the cluster's. ``conversion.py`` checks a ``restore``,
  and ``rollout.py`` a rolling restart.
"""
