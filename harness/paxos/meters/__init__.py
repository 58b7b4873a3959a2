"""Measures one revision of the built-in Paxos for the regression gate, in a process of its own.

The gate copies this package into its checkout of each revision. So all revisions are measured by the same code, while
each runs in its own simulator and with its own defaults. That works only if this package imports nothing but itself and
names that version 0.3 has, and knows no internals of ``paxos_impl``.
"""
