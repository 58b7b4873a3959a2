"""Tools for the project's maintainers, which measure the harness itself.

No test run needs them.

* ``kill_matrix``: the recorded results for the planted bugs of the built-in Paxos (``torture matrix``).
* ``known_bugs``: the same for the bugs of real systems (``torture matrix --systems``).
* ``compare`` and ``revisions``: the performance of two git revisions (``torture compare``).
* ``costs``: this machine's processing costs, for the Paxos simulator (``torture costs``).
* ``calibration``: the error rates of the regression gate (``torture gate --calibrate``).
"""
