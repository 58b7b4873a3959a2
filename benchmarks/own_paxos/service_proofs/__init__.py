"""For each mistake of the group `services`, a schedule in which it does harm, and in which the correct program does not.

The proofs run in one process, without sockets or files. Each has the name of its mistake, and takes a new cluster.
"""
