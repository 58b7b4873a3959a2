"""A node's disk in virtual time: a tmpfs folder, kept in step with ``harness.backends.disk_model``.

node_disk.py   writes, syncs and faults
mirror.py      the names of files and folders
mappings.py    writes through shared mappings
page_cache.py  how long the data of a failed sync stays readable
space.py       free space
interfaces.py  what the disk reports to an observer
"""
