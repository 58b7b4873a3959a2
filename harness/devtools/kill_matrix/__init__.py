"""The recorded kill matrix, its pages, and the checks based on it. ``harness.paxos.mutation`` runs the trials."""
