"""Chooses the costly tests and planted bugs that `.ci/run` adds to its fixed set.

The choice depends only on the files of the working tree and of the base.

    change.py       finds the base, and what differs from it
    references.py   the files that a file imports or names
    reach.py        how far each file is from the change
    candidates.py   the costly tests, each with its distance and its cost
    budget.py       takes the nearest of them that fit; splits tests into shards
    costs.py        the recorded costs, and the command that renews them
    report.py       says what runs and what is left out
"""
