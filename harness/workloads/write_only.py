"""A load for systems whose clients cannot read.

Only the logs, digests, assertions, crashes and recovery are checked.
"""

from functools import cached_property
from typing import Any

from harness.workloads.answers import unless_false
from harness.workloads.register import KEYS
from harness.workloads.workload import Request, ResumableWorkload


class WriteOnly(ResumableWorkload):
    name = "write-only"
    about = "writes that are never read, so that only logs, digests and crashes are checked"
    needs = ("write",)
    model = ""
    stateless_clients = True

    def next(self, client: int) -> Request:
        return Request("write", self.choose(*KEYS), (self.unique(),))

    def convert(self, request: Request, answer: Any) -> Any:
        return unless_false(request.f, answer)

    def last(self, client: int) -> list[Request]:
        """One write to each node, which shows that the node is back."""
        return [self._last_write]

    @cached_property
    def _last_write(self) -> Request:
        return Request("write", KEYS[0], (self.unique(),))
