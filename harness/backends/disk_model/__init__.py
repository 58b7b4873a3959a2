"""The model of a disk that the backends share. It tracks unsynced changes, so that a power cut can undo them.

    volume.py        files, folders and names, and which of their changes a power cut may still undo
    journal.py       the undo log for names and modes
    data_log.py      the undo log for the contents of files
    backing.py       the files on the host that hold those contents
    damage.py        applies a power cut
    corruption.py    damages synced data
    inodes.py        the records of files and of journal entries
    ranges.py        byte ranges and holes
    failed_pages.py  what a failed sync leaves in the page cache
    risks.py         finds the states in which a power cut is most likely to do harm
    unsynced.py      which unsynced bytes of a file survive a power cut

A sync gives the guarantees of ext4 and xfs (see ``volume.py``).

`pytest -m slow tests/harness/programs/boxes/disk` cuts the power of etcd, PostgreSQL, Redis and SQLite. With their
durable settings, they keep every acknowledged write.
"""
