"""The disks of trusted nodes, which ``../preparer.py`` initialises once instead of in every run.

cache.py     keeps the result for later runs
capture.py   the tracer's side: what the node has read, and whether it has changed more than its disk
contents.py  copies a disk's files out of one tracer and into another

A run gets its disk in this way even if the cache is empty, so that its digest does not depend on the cache.

Each run initialises the disk itself if the preparation fails, contacts another node, exceeds 512 MB, or leaves a
process or a file outside the disk. File times are not kept, and a file that is only checked with `access()` is not
tracked.
"""
