"""Clients add elements to a set and occasionally read it. None may be lost."""

from typing import Any, ClassVar

from harness.workloads.answers import as_list, unless_false
from harness.workloads.workload import Request, ResumableWorkload

KEY = "set"


class Sets(ResumableWorkload):
    name = "set"
    about = "adds elements to a set and reads all of it"
    needs = ("add", "members")
    model = "set"
    reads: ClassVar[float] = 0.1
    """The share of reads, unless ``mix`` is set."""
    stateless_clients = final_reads_agree = True

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self.weights = self.weights or {"members": self.reads, "add": 1 - self.reads}
        self._added: set[Any] = set()

    def next(self, client: int) -> Request:
        if self.function() == "members":
            return Request("members", KEY, recorded="read")
        return Request("add", KEY, (self.unique(),))

    def recall(self, function: str, key: str, value: Any) -> Request:
        return self.last(0)[0] if function == "read" else Request(function, key, (value,))

    def last(self, client: int) -> list[Request]:
        return [Request("members", KEY, recorded="read")]

    def convert(self, request: Request, answer: Any) -> Any:
        return as_list(answer, "the result of members") if request.f == "members" else unless_false(request.f, answer)

    def answered(self, client: int, request: Request, answer: Any) -> None:
        if request.f == "add":
            self._added.add(request.arguments[0])

    def is_behind(self, request: Request, answer: Any) -> bool:
        return not self.is_complete([answer])

    def is_complete(self, answers: list[Any]) -> bool:
        return self._added <= set(answers[0] or ())


class Broadcast(Sets):
    """For eventually consistent systems, such as gossip or replicas without consensus."""

    name = "broadcast"
    about = "a set whose reads may be stale; the final read must be complete"
    model = "stale-set"
    reads = 0.5
    reads_may_lag = True
