"""Clients add to a counter and read it."""

from typing import Any, ClassVar

from harness.workloads.answers import as_integer, unless_false
from harness.workloads.workload import Request, ResumableWorkload

KEY = "counter"


class Counting(ResumableWorkload):
    name = "counter"
    about = "adds small numbers to a counter and reads it"
    needs = ("increment", "count")
    model = "counter"
    mix: ClassVar[dict[str, float]] = {"count": 0.5, "increment": 0.5}
    amounts: ClassVar[tuple[int, ...]] = (1, 1, 2, 3)

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._sum = 0

    def next(self, client: int) -> Request:
        if self.function() == "count":
            return Request("count", KEY, recorded="read")
        return Request("increment", KEY, (self.choose(*self.amounts),), recorded="add")

    def can_probe(self) -> bool:
        return True

    def recall(self, function: str, key: str, value: Any) -> Request:
        return self.last(0)[0] if function == "read" else Request("increment", key, (value,), recorded=function)

    def last(self, client: int) -> list[Request]:
        return [Request("count", KEY, recorded="read")]

    def convert(self, request: Request, answer: Any) -> Any:
        if request.f != "count":
            return unless_false(request.f, answer)
        return 0 if answer is None else as_integer(answer, "the result of count")

    def answered(self, client: int, request: Request, answer: Any) -> None:
        if request.f == "increment":
            self._sum += request.arguments[0]

    def is_complete(self, answers: list[Any]) -> bool:
        return bool(answers[0] == self._sum)


class CountingOnes(Counting):
    """Always adds 1. With equal increments, the history can be checked at any level of concurrency."""

    amounts = (1,)


class StaleCounting(Counting):
    """For eventually consistent counters."""

    name = "stale-counter"
    about = "a counter whose reads may be stale; the final sum must be right"
    model = "stale-counter"
    reads_may_lag = True

    def is_behind(self, request: Request, answer: Any) -> bool:
        return not self.is_complete([answer])


class SignedCounting(StaleCounting):
    name = "pn-counter"
    about = "a counter with stale reads that is also decremented"
    amounts = (-5, -2, -1, 1, 2, 4)
