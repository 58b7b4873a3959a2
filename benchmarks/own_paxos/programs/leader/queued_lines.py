"""The same programs, with their lines sent through a queue."""

from pathlib import Path

import system


class Queued:
    def command(self, node, cluster):
        python, *arguments = super().command(node, cluster)
        return [python, Path(__file__).parents[1] / "through_queue.py", *arguments]


class MultiPaxos(Queued, system.MultiPaxos):
    pass


class Eager(Queued, system.Eager):
    pass


class Replay(Queued, system.Replay):
    pass


class OneLine(Queued, system.OneLine):
    pass
