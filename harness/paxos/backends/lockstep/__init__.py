"""The lockstep backend: the simulator's loop, with every agent (node) in a real process that has real log files.

The loop decides when everything happens. The processes run the protocol code, write their logs, are really killed, and
recover from their files. A plan gives the same digest as in the simulator, which confirms the simulator's findings
exactly.
"""
