"""Single decisions: clients propose different values for one instance after another. Each is decided at most once."""

from __future__ import annotations

from typing import Any, ClassVar

from harness.workloads.workload import Request, Workload

OPEN = 3
"""Instances for which values are proposed at a time."""
ASKED_AGAIN = 30
"""Instances that are proposed for once more at the end."""


class Decisions(Workload):
    name = "decisions"
    about = "values proposed for many instances, each decided once: compare-and-sets from nothing, and reads"
    needs: ClassVar[tuple[str, ...]] = ("read", "cas")
    model = "cas-register"
    mix: ClassVar[dict[str, float]] = {"read": 0.3, "cas": 0.7}
    stateless_clients = True

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._asked = 0

    def next(self, client: int) -> Request:
        self._asked += 1
        newest = self._asked // (2 * self.clients) + OPEN
        key = f"i{newest - self.choose(*range(OPEN))}"
        return Request("read", key) if self.function() == "read" else Request("cas", key, (None, self.unique()))

    def last(self, client: int) -> list[Request]:
        newest = self._asked // (2 * self.clients) + OPEN
        return [Request("cas", f"i{at}", (None, self.unique())) for at in range(max(1, newest - ASKED_AGAIN), newest)]
