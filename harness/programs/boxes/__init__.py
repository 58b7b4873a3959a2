"""The backend that runs unmodified Linux programs, each node in a *box* whose network and disk the harness controls.

    harness                  backend.py     the operations that the nemesis uses
    └ supervisor             supervisor.py  owns the namespaces; it and its children die with the harness
      ├ switch               switch.py      applies link faults; carries multicast and a shared localhost
      ├ disk of each node    disk/          tracks writes and syncs
      ├ init of each node    node.py        the program's parent, with its own pids, mounts and host name
      └ helpers                             the Python clients, in their own box

A box is a network namespace with a veth link to a hub (``isolation/network.py``). Like a machine, it survives
when its programs are killed, and is recreated after a power cut. ``backends/probe`` finds out which features the host
allows.
"""
