"""Single decisions: clients propose different values for one instance after another. Each is decided at most once."""

from typing import Any, ClassVar

from msgspec.structs import replace

from harness.workloads.answers import as_swap, unless_false
from harness.workloads.workload import Request, Workload

OPEN_INSTANCES = 3
"""How many instances receive proposals at a time."""
FINAL_INSTANCES = 30
"""How many of the newest instances receive one more proposal at the end."""


class Decisions(Workload):
    name = "decisions"
    about = "values proposed for many instances, each decided once: compare-and-sets from nothing, and reads"
    needs: ClassVar[tuple[str, ...]] = ("read", "cas")
    model = "cas-register"
    mix: ClassVar[dict[str, float]] = {"read": 0.3, "cas": 0.7}
    stateless_clients = final_reads_agree = final_reads_write = True

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._requests = 0
        self._decided: set[str] = set()

    def _newest_instance(self) -> int:
        """Instances count from 1. A new one opens whenever the clients have sent two requests each."""
        return OPEN_INSTANCES + self._requests // (2 * self.clients)

    def next(self, client: int) -> Request:
        self._requests += 1
        newest = self._newest_instance()
        key = f"i{newest - self.choose(*range(OPEN_INSTANCES))}"
        if self.function() == "read":
            return Request("read", key)
        return Request("cas", key, (None, self.unique()))

    def with_key(self, request: Request, key: Any) -> Request:
        return replace(request, key=key)

    def convert(self, request: Request, answer: Any) -> Any:
        return as_swap(answer) if request.f == "cas" else unless_false(request.f, answer)

    def answered(self, client: int, request: Request, answer: Any) -> None:
        if request.f == "cas":
            self._decided.add(request.key)

    def is_complete(self, answers: list[Any]) -> bool:
        """Whether no decided instance reads as empty. The answers begin with the reads of i1, i2 and so on."""
        empty = {f"i{at}" for at, answer in enumerate(answers, start=1) if answer is None}
        return empty.isdisjoint(self._decided)

    def last(self, client: int) -> list[Request]:
        """Client 0 reads every instance, and then proposes again, which succeeds if a decision was lost."""
        if client:
            return []
        newest = self._newest_instance()
        instances = range(max(1, newest - FINAL_INSTANCES), newest)
        proposals = [Request("cas", f"i{at}", (None, self.unique())) for at in instances]
        reads = [Request("read", f"i{at}") for at in range(1, newest + 1)]
        return reads + proposals
