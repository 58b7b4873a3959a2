"""A directed graph that keeps a topological order of its nodes while edges come and go.

A new edge that points backwards only moves nodes that lie between its ends. Removing an edge leaves the order valid.
"""

import heapq
from collections import deque


class OrderedGraph:
    """``successors[node]`` lists a node's edges. The first order follows ``times`` as far as those edges allow."""

    def __init__(self, successors: list[list[int]], times: list[int]) -> None:
        self.successors = successors
        self._order = _topological_order(successors, times)
        self.is_cyclic = len(self._order) < len(successors)
        """Whether the initial edges form a cycle. If so, there is no order, and the graph cannot be used."""
        self.position = [0] * len(successors)
        """Node -> its index in the order."""
        for index, node in enumerate(self._order):
            self.position[node] = index

    def put_before(self, source: int, target: int) -> list[int]:
        """Reorder the nodes so that an edge from ``source`` to ``target`` may be added, and return [].

        If that edge would close a cycle, change nothing and return the path from ``target`` to ``source``.
        """
        low = self.position[target]
        high = self.position[source]
        if high < low:
            return []
        reached_from = self._explore(start=target, goal=source)
        if source in reached_from:
            path = [source]
            while path[-1] != target:
                path.append(reached_from[path[-1]])
            return path[::-1]
        between = self._order[low : high + 1]
        between.sort(key=reached_from.__contains__)  # stable: the target and all that it leads to move to the end
        self._order[low : high + 1] = between
        position = self.position
        for index, node in enumerate(between, low):
            position[node] = index
        return []

    def _explore(self, start: int, goal: int) -> dict[int, int]:
        """Search breadth first, and map each node reached to its predecessor. No node after the goal can lead to it."""
        position = self.position
        last = position[goal]
        reached_from = {start: start}
        queue = deque([start])
        while queue and goal not in reached_from:
            node = queue.popleft()
            for successor in self.successors[node]:
                if position[successor] <= last and successor not in reached_from:
                    reached_from[successor] = node
                    queue.append(successor)
        return reached_from


def _topological_order(successors: list[list[int]], times: list[int]) -> list[int]:
    """Kahn's algorithm, taking the earliest ready node first. Nodes in or after a cycle are left out."""
    in_degree = [0] * len(successors)
    for targets in successors:
        for target in targets:
            in_degree[target] += 1
    ready = sorted((times[node], node) for node, count in enumerate(in_degree) if not count)
    order = []
    while ready:
        _, node = heapq.heappop(ready)
        order.append(node)
        for target in successors[node]:
            in_degree[target] -= 1
            if not in_degree[target]:
                heapq.heappush(ready, (times[target], target))
    return order
