"""A node's disk in boxes: a FUSE file system in front of ``harness.backends.disk_model``.

mount.py         mounts it on the node's data folder, without root and without libfuse
server.py        one server process per node, which outlives the node and handles writes, syncs and faults
requests.py      handles all other requests of the kernel
handles.py       the open files
protocol.py      the messages between the kernel and the server
plain_folder.py  imports an ordinary folder's files before a run, and writes them back afterwards
control.py       the harness's interface: power cuts, corruption, slow and failing syncs, counters, triggers
"""
