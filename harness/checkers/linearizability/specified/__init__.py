"""Checks a history against a user's ``Specification`` (see ``harness/workloads/specified``).

model.py        the ``Model``: splits the history by key, and runs the checks below
invocations.py  the calls of the history, with plain values
distance.py     how far a recorded result is from the expected one
runner.py       applies calls to instances, with the choices that the specification leaves to the service
witness.py      looks for a legal order, in about linear time
repairs.py      the changes to an order that it tries at a dead end
proof.py        the exhaustive search, for a history in which it found none
invariants.py   runs the ``@invariant`` methods
diagnosis/      which mistake of the service would explain a violation
verdicts.py     puts the outcome into words
"""
