"""Faults that follow the steps which a consensus program prints.

An *episode* is a short sequence of *stages*, which concerns one instance. The faults of a stage begin together, at a step
such as the first vote. The scheduler (``chained_scheduler.py``) asks these modules what to wait for, and whom to hit:

* ``triggers/printed_steps.py``: what a backend reports, and the words that a plan may use.
* ``ballots.py``: what the steps so far add up to, such as a quorum.
* ``stages.py``: which stage is next, and which events a step means for it.
* ``targets.py``: which agents a target such as ``step:proposer,voter`` means.
"""
