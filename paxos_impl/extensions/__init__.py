"""Optional features from The Part-Time Parliament and Paxos Made Live.

* Membership changes: ``members``, ``changes`` (the leader's side) and ``operator`` (the client's side).
* Reads without a log entry: ``reads``, ``leases`` (the acceptor's side) and ``leader_leases``.
* Comparing the replicas' states: ``checksums``.
* Transactions: ``multi_op`` and ``epochs``.
* The internal commands that these put into the log: ``decrees`` and ``own_decrees``.
"""
