"""When the roles send their messages, and how long they wait. Agreement does not depend on anything in this package.

The protocol calls ``interface.py``, and timing sees the protocol through ``views.py``. ``fixed.py`` implements the
interface with constant timeouts. The modules ``adaptive*.py`` implement it with the mechanisms in the other modules.

With adaptive timing, each kind of recovery traffic has a budget:

* repeated proposals: One is repeated when an acceptor answers a later heartbeat without having voted. Without that
  evidence, only the first open slot is, and only up to 1 kB.
* heartbeats: While a quorum needs over an election timeout to answer, they slow down to about two per timeout.
* the backlog after an outage: A leader starts with 4 kB in flight, and raises that to 256 kB while votes come promptly.
* relayed copies: They begin when a test arrives through a relay but not directly. Unanswered tests slow down to one in
  two election timeouts.
* comparisons with a slow leader: A follower that is no faster is asked again after 1 to 30 election timeouts.
* pre-votes, long promises, catch-up: They are repeated less often while they do not succeed.
* pre-votes, Prepares, pace reports: A peer that answers late gets one of each in two round trips, or per election timeout.
* on a link that carries fewer messages than heartbeats: one request at a time, and little else (``slow_links.py``).
* on a link that heartbeats nearly fill: one open slot, and one heartbeat or repeated proposal at a time (``full_link.py``).
* heartbeats to separate learners: While clients wait for them, they get only half, which leaves room for missing values.
* retried commands, with separate roles: A chosen command is proposed again only after a learner has applied it, or when
  all learners have been silent for ten election timeouts.
* a client's retries: The wait follows the recent latency, and doubles for a silent node. Other nodes are asked after at
  most two retry intervals. Of the concurrent calls on a library client's connection, one searches for the leader while
  the others wait.

A pause or a clock jump can look like a slow disk or link, so a node that is waiting longer keeps measuring: it sends
probes, and syncs a repeated record. A failover after pauses takes at most twice its usual time. If all disks really are
slow, the extra sync can delay a failover by its length.
"""
