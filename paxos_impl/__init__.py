"""The built-in Multi-Paxos, written without any I/O.

Start with ``messages``, then the roles ``acceptor``, ``proposer`` and ``learner``, and ``replica``, which combines them
in one process. The parts of the proposer and the learner are in ``proposing`` and ``learning``; ``proposing.phases``
holds phases 1 and 2. ``log`` and ``gate`` make state durable before a message relies on it, and ``node`` is the
interface to a host.

Nothing here reads a clock, creates its own random numbers, or opens a socket or file;
``tests/paxos_impl`` verifies that.

Size limits
-----------
Keys and values hold at most 65,536 bytes.
A heartbeat waits behind the node's other work, so each step of that work is bounded:

* Proposals in flight are limited to 256 kB, and are resent 64 kB at a time.
* A peer gets at most eight pages of promises, chosen values or a snapshot per request.
* A snapshot is encoded and written in pieces of 256 kB. Compacted values are freed a few at a time.
* With separate roles, phase 1 covers only the slots that no live learner has applied.
* A multi-key command that reads lists of over 16 million characters is executed, but returns no result.
* Of the results over 256 bytes, only the newest 4 MB are kept for retries. A retry of an older command ends as unknown.

Three steps still grow with the state: loading a snapshot (about 1 s per million keys), resizing the store's dictionary
(0.2 s at 1.4 million keys), and scanning the votes for a Prepare (0.1 s for 300,000).
"""

from harness._compat import install

install(__name__)
