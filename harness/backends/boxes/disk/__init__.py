"""The disk of a node whose program we did not write: a file system in user space that knows what no sync has covered.

    mount.py         puts it in place of the node's data folder, without root and without libfuse
    server.py        the server: a process of its own for each node, which outlives the node; writes, syncs and faults
    requests.py      answers to all else that the kernel asks
    protocol.py      the messages between the kernel and the server
    volume.py        files, folders and names, and which of their changes a power cut may still take back
    unsynced.py      what a power cut leaves of the bytes of one file
    plain_folder.py  what the disk holds before and after
    control.py       the harness's end: power cuts, damage, slow and failing syncs, counts, watched moments

What a sync makes durable is what ext4 and xfs promise (see ``volume.py``).
"""
