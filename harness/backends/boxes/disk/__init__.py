"""A node's disk: a FUSE file system that tracks unsynced changes, so that a power cut can undo them.

    mount.py         mounts it on the node's data folder, without root and without libfuse
    server.py        one server process per node, which outlives the node and handles writes, syncs and faults
    requests.py      handles all other requests of the kernel
    protocol.py      the messages between the kernel and the server
    volume.py        files, folders and names, and which of their changes a power cut may still undo
    journal.py       the undo log for names and modes
    data_log.py      the undo log for the contents of files
    backing.py       the files on the host that hold those contents
    damage.py        applies a power cut or flips a bit
    inodes.py        the records of files and of journal entries
    ranges.py        byte ranges and holes
    failed_pages.py  what a failed sync leaves in the page cache
    risks.py         finds the states in which a power cut is most likely to do harm
    unsynced.py      which unsynced bytes of a file survive a power cut
    plain_folder.py  imports an ordinary folder's files before a run, and writes them back afterwards
    control.py       the harness's interface: power cuts, corruption, slow and failing syncs, counters, triggers

A sync gives the guarantees of ext4 and xfs (see ``volume.py``).
"""
