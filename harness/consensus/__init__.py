"""The plug-in for a user's own Paxos. Generic code reaches it only through ``harness/plugins/consensus.toml``.

1. ``system.py`` has the class ``Consensus``, in which the user says how the agents start and what they print.
2. ``trial/`` runs the program before a search, to show the mistakes in that class and to measure its pace.
3. ``planning.py`` makes a plan, with faults from ``nemesis/strategies/consensus/`` that ``fault_model.py`` allows.
4. ``procedure.py`` starts the agents, lets ``clients/`` submit values during the faults, and waits for the last ones.
5. ``checkers/`` read the printed promises, votes and decisions, and give the verdict.
6. After a failure, ``shrinking.py`` reduces the plan, and ``explaining/`` tells the disputed instance ballot by ballot.

``gate.py`` measures the service for ``torture gate``, and ``instance_grid.py`` draws the decisions in the report.
"""
