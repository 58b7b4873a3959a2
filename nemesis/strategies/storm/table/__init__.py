"""The table of steps, contexts and faults, which the search fills with disk errors and failed requests.

``nemesis/triggers/single_call.py`` defines *steps* and the *ways* in which they fail.

* ``counts``: what a campaign stores, and how the verdict of a run enters it;
* ``cells``: which cells the table has, and their states;
* ``routes``: how to bring a node into each context;
* ``first_pass``: the crash that each step gets before all else;
* ``order``: which route and which cell come next;
* ``filler``: plays them, and ``tracker`` records what the nodes do meanwhile;
* ``read_back``: the reads that begin the checks of a cell;
* ``requests``: plays the cells of an application's requests.
"""
