"""Checks a history against a user's ``Specification`` (see ``harness/programs/servers/specifications``).

model.py            the ``Model``: splits the history by key, and runs the checks below
invocations.py      the calls of the history, with plain values
distance.py         how far a recorded result is from the expected one
runner.py           applies calls to instances, with the choices that the specification leaves to the service
listings.py         finds unique arguments in results
suggested_order.py  the order of the changes that those results suggest
witness.py          looks for a legal order, in about linear time
repairs.py          the changes to an order that it tries at a dead end
listing_proof.py    refutes a history of appends and of reads that list them
sealed_values.py    shows that a specification does not look at the values
proof.py            the exhaustive search, for any other history in which no legal order was found
invariants.py       runs the ``@invariant`` methods
diagnosis/          which mistake of the service would explain a violation
verdicts.py         puts the outcome into words
discrepancy.py      says what a long result lacks or repeats
"""
