"""Clients generate ids, which must all differ."""

from typing import Any

from harness.workloads.answers import unless_false
from harness.workloads.workload import Request, Workload


class UniqueIds(Workload):
    name = "unique-ids"
    about = "requests ids, which must all differ"
    needs = ("generate",)
    model = "unique-ids"

    def can_probe(self) -> bool:
        return True

    def convert(self, request: Request, answer: Any) -> Any:
        return unless_false(request.f, answer)

    def next(self, client: int) -> Request:
        return Request("generate")
