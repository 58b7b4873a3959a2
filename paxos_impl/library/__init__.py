"""The library: runs a user's state machine on the protocol.

``cluster.py`` starts a cluster on one machine, and ``tcp/`` one on several. ``clients/`` calls it, ``admin/`` operates
it, and ``safety/`` checks that the replicas reach the same states. ``stores.py`` executes the calls of a user's class.
"""
