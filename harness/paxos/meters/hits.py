"""The memory in which probes mark the lines that have run. It is a mapped file, so it outlives a killed process."""

import mmap
import os
from pathlib import Path

from harness.paxos.meters.requests import HITS_VARIABLE


def _mapped() -> mmap.mmap | bytearray:
    if HITS_VARIABLE not in os.environ:
        return bytearray()
    with Path(os.environ[HITS_VARIABLE]).open("r+b") as file:
        return mmap.mmap(file.fileno(), 0)


HITS = _mapped()
