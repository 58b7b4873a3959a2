"""Stores, renders and rechecks the kill matrix (planted-bug detection results).

``harness.paxos.mutation`` runs the trials.
"""
