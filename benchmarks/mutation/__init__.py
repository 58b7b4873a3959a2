"""Mechanical mutation of the built-in Paxos, the checks of a user's Paxos, the nemesis, and the reported figures.

General mutation tools start the test suite again for each mutant, or leave out dataclasses. This one replaces a single
function in a forked process, and can use simulated runs as tests.
"""
