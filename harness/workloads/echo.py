"""Echo: each reply must equal its request."""

from typing import Any

from harness.workloads.answers import unless_false
from harness.workloads.workload import Request, Workload


class Echo(Workload):
    name = "echo"
    about = "sends a value and expects it back"
    needs = ("echo",)
    model = "echo"

    def can_probe(self) -> bool:
        return True

    def convert(self, request: Request, answer: Any) -> Any:
        return unless_false(request.f, answer)

    def next(self, client: int) -> Request:
        return Request("echo", None, (self.unique(),))
