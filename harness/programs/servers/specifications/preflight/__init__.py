"""Finds the mistakes in a specification and its client before the first fault, so that they never count as findings.

check.py          the steps, including a short run with one client and no faults
other_process.py  repeats the specification's dry run with another order of sets
client.py         the client's class, and the methods that only it and the specification have
comparison.py     compares that run with the specification, call by call
failed_calls.py   finds the errors that a healthy service would not cause
causes.py         guesses why two results differ
"""
