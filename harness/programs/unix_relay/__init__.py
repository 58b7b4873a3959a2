"""``cluster.shared_unix_sockets``: carries the Unix sockets of a program for one machine between its nodes.

When a node binds a name, every other machine gets a *stand-in*: a real socket of that name, which the relay holds.
The relay passes on what arrives there, over the link between the two machines. It runs in the tracer, or in the switch.

    relay.py        who has bound which name, and the stand-ins
    forwarding.py   connections and datagrams
    lanes.py        link faults, for a transport that loses nothing and keeps its order
    places.py       a machine's namespaces, in which a name has its meaning
    redirection.py  the clients, whose files are the host's and must stay as they are
"""
