"""Turns a user's ``Specification`` into a workload. ``checkers/linearizability/specified`` turns it into a model.

declarations.py  what the user writes: ``Specification``, ``@operation``, ``@invariant`` and the sources of arguments
description.py   the class, read and validated
values.py        arguments and results as the record holds them
calls.py         how a call is named in the record, and printed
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
loading.py       finds a specification by its name
"""
