"""Any Linux program, unmodified: each node runs in its own *box*, whose network and disk the harness controls.

    harness                  cluster.py     the operations that the nemesis uses
    └ supervisor             supervisor.py  has namespaces of its own; all below it die with it, and it with the harness
      ├ switch               switch.py      the fate of packets while a link fault is on
      ├ disk of each node    disk/          every write and every sync
      ├ init of each node    node.py        with its own processes, mounts and host name; below it the program
      └ helpers                             Python in the clients' box

A box is a network namespace with one cable to a hub (``network.py``). It outlives the programs that are killed in it, as a
machine does, and is recreated after a power cut. ``machine.py`` probes what this machine allows.
"""
