"""Measures one revision of the built-in Paxos for the regression gate, in a process of its own.

The gate copies this package into its checkout of each revision. So all revisions are measured by the same code, while
each runs in its own simulator and with its own defaults. That works only if this package imports nothing but itself and
names that version 0.6 has, and knows no internals of ``paxos_impl``.

Rules
* crash/start: the changed code can be loaded and started.
* unit-test/failed: the tests of the changed files pass.
* planted-bug/missed: the changed harness finds the planted bugs that the base finds.
* crash/library: no node of the library fails.
* liveness/library: the library answers every call while a majority is up.
* library/wrong-result: the results of the library's calls agree with each other and with its state.
* library/leak: a node closes the sockets of clients that have left.
* library/files: the library's files on a real disk behave as the protocol's storage interface requires.
* harness/error, harness/died: a measurement raises no exception, and its process is not killed.
* harness/unmeasured: a measurement yields its figures.
"""
