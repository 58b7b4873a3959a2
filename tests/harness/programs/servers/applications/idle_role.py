"""The counter, and a tested role that never does anything."""

from typing import ClassVar

import counter_stack


class WithIdleRole(counter_stack.Stack):
    roles: ClassVar = {"web": 1, "cron": 1, "redis": 1}
    workload = counter_stack.Counter

    def command(self, node, cluster):
        return ["sleep", "infinity"] if node.role == "cron" else super().command(node, cluster)
