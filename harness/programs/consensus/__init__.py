"""The harness code for a system that prints its log. Generic code reaches it only through ``kind.py``.

1. The members of ``harness/systems/printed_log.py`` say what the agents print. ``system.py`` reads them, and has the
   class ``Consensus``, which differs from ``System`` in its defaults.
2. ``trial/`` runs the program before a search, to show the mistakes in its file and to measure its pace.
3. ``planning.py`` makes a plan, with faults from ``harness/programs/consensus/strategy/`` that ``fault_model.py`` allows.
   If the system has clients, ``searches.py`` gives some runs to a storm instead.
4. ``running/`` starts the agents and waits for the last values. They come from ``clients/``, or from a workload.
5. ``checkers/`` read the printed promises, votes and decisions. A workload adds the checks of its history.
6. After a failure, ``shrinking.py`` reduces the plan, and ``explaining/`` tells the disputed instance ballot by ballot.

``gate.py`` measures the service for ``torture gate``, and ``instance_grid.py`` draws the decisions in the report.
"""
