"""Tries each disk error at each step of the program, and each failure at each request of an application.

One test is: "while a follower starts, fail its sync of the log with ``EIO``". The sync is the *step*, the start of a
follower is the *context*, and ``EIO`` is the *way* in which it fails. Together they are one *cell* of the table.
``nemesis/triggers/single_call.py`` defines the steps and the ways.

* ``routes``: how to bring a node into each context, here by restarting it;
* ``tracker``: which steps the nodes then take, and whether a cell's fault has hit;
* ``counts``: what a campaign stores of that, and how the verdict of a run enters it;
* ``cells``: which cells the table has, and their states;
* ``first_pass``: the crash that each step gets before all else;
* ``order``: which route and which cell come next;
* ``filler``: the episodes that test them, and ``requests`` those for an application's requests;
* ``read_back``: the reads that begin the checks of a cell.
"""
