"""Reads from a run's record who sent the messages that reached each node. Only virtual time records them."""

from bisect import bisect_right
from collections import defaultdict
from operator import itemgetter
from pathlib import Path

import msgspec

from harness.record.scrubbing import WIRE


class Arrivals:
    """Times count from the start of the load."""

    def __init__(self, directory: Path, started_ns: int) -> None:
        self._by_target: dict[str, list[tuple[int, str]]] = defaultdict(list)
        path = directory / WIRE
        whole_lines, _, _ = path.read_bytes().rpartition(b"\n") if path.is_file() else (b"", b"", b"")
        for kind, _, arrived_ns, source, target, *_ in msgspec.json.Decoder().decode_lines(whole_lines):
            if kind == "message" and arrived_ns is not None:
                self._by_target[target].append((arrived_ns - started_ns, source))
        for arrivals in self._by_target.values():
            arrivals.sort(key=itemgetter(0))

    def last_sender(self, node: str, time_ns: int) -> str:
        """The sender of the last message that had reached the node by then; "" if there is none."""
        arrivals = self._by_target.get(node, [])
        position = bisect_right(arrivals, time_ns, key=itemgetter(0))
        return arrivals[position - 1][1] if position else ""
