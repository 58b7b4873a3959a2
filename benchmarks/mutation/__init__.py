"""Mechanical mutation of the code that promises, chooses and learns values, and of the agreement check.

General mutation tools start the test suite again for each mutant, or leave out dataclasses. This one replaces a single
function in a forked process, and can use simulated runs as tests.
"""
