"""Systems under test. The modules here are what a user's system file builds on, above all ``system.py``.

* ``loading/`` finds a system, reads its hooks, and stores it in a plan.
* ``validation/`` refuses or warns of the mistakes in it.
* ``launching/`` derives what each node runs, and where.
* ``own_code/`` makes every call into a user's fault, check or hook.
* ``root_files/`` and ``variables/`` resolve a node's root file system and its variables.
* ``bundled/`` has the systems that ``--system NAME`` selects.
"""
