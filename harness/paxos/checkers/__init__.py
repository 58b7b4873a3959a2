"""Checkers for the recorded internals of the built-in Paxos: its log, ballots and sessions.

A bug can make a node's trace wrong too. This is what each check rests on, by backend; "simulator" includes lockstep.

* `linearizability` (all): The clients' history alone.
* `witness`, `validity`, `exactly-once`, `sessions`, `local-reads` (all): The log that the learners trace, compared with
  the clients' requests and replies. A wrong log fails if it would give another answer.
* `agreement`, `applied-order` (simulator): The learners' traces and their own checksums. At the end the harness also
  reads up to eight keys from every learner, and compares the replies.
* `agreement`, `applied-order` (processes): The learners' traces and their own checksums. Replies back them for the
  learners that clients heard from: the leaders, and those that answered a `local-read`. The default workload sends such
  reads to random learners.
* `invariants`: promises, votes, ballots, decisions (simulator): The trace, compared with the messages and syncs that
  the simulator saw. A node fails if it sends a vote or promise that its trace and syncs do not cover, or counts one
  that it never received. That a traced record is really in the log shows at the next restart.
* `invariants`: elections, heartbeats, leases, reads, catch-up, retransmission (simulator): The messages that the
  simulator saw, compared with the trace.
* `invariants`: members, epochs, checksums (simulator): Mostly the trace. Replies to operators and clients, and received
  checksums, are compared with it.
* `invariants` (processes): The trace alone. Messages are forwarded, but not recorded.
* `liveness` (all): Progress: the history. Convergence: the slots that the learners report; the simulator also reads
  them from their memory.
* `durability` (all): The acknowledged writes in the history, and the slots that the learners trace after the final
  power cut. On processes, clients then read every key.
* `crashes` (all): The exception that the simulator caught, or the node's last trace row. The harness itself sees a
  death by a signal.
"""
