"""The same program, with its lines sent through a queue."""

from pathlib import Path

import system


class QueuedLines(system.Raft):
    def command(self, node, cluster):
        python, option, *arguments = super().command(node, cluster)
        return [python, option, Path(__file__).parents[1] / "through_queue.py", *arguments]
