"""Systems under test. The modules here are what a user's system file builds on, above all ``system.py``.

* ``loading/`` finds a system, reads its hooks, and stores it in a plan.
* ``validation/`` refuses or warns of the mistakes in it.
* ``launching/`` derives what each node runs, and where.
* ``containers/`` reads images and Compose files, and ``from_compose/`` writes a system file for a Compose project.
* ``bundled/`` has the systems that ``--system NAME`` selects.
"""
