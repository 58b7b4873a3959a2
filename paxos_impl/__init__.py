"""The built-in Multi-Paxos, written without any I/O.

Start with ``messages``, then the roles ``acceptor``, ``proposer`` and ``learner``, and ``replica``, which combines them in
one process. ``log`` and ``gate`` make state durable before a message relies on it, and ``node`` is the interface to a host.
Nothing here reads a clock, creates its own random numbers, or opens a socket or file; ``tests/paxos_impl`` verifies that.
"""
