"""The same program, with its lines sent through a queue."""

from pathlib import Path

import system


class QueuedLines(system.OnThreads):
    def command(self, node, cluster):
        python, *arguments = super().command(node, cluster)
        return [python, Path(__file__).parents[1] / "through_queue.py", *arguments]
