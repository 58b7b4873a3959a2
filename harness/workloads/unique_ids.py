"""Clients generate ids, which must all differ."""

from harness.workloads.workload import Request, Workload


class UniqueIds(Workload):
    name = "unique-ids"
    about = "requests ids, which must all differ"
    needs = ("generate",)
    model = "unique-ids"

    def can_probe(self) -> bool:
        return True

    def next(self, client: int) -> Request:
        return Request("generate")
