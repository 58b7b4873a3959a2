"""Turns a user's ``Specification`` into a workload. ``checking/`` turns it into a model.

What the user writes, and how the record holds it, is in ``harness/workloads/specified/``.

description.py   the class, read and validated
execution.py     runs one operation on an instance
states.py        copies and compares instances
examples.py      values from Hypothesis strategies, which the plan stores
arguments.py     chooses the arguments of each call
follow_ups.py    finds the earlier calls whose values make a rejected operation succeed
keys.py          chooses the key of each call
requests.py      chooses each call
dry_run.py       runs the specification without a service
mistakes.py      finds the mistakes that show in such a run
repeatability.py finds out why it is not deterministic
workload.py      the ``Workload``
machines.py      reads a state machine of the library as its own specification
"""
