"""Clients send values to a few logs and poll them. No value may be lost, duplicated or reordered."""

from typing import Any, ClassVar

from harness.workloads.workload import Request, Workload


class Logs(Workload):
    """Settings: ``keys`` is the number of logs in use at a time; a log is replaced after ``writes`` sends (0: never)."""

    name = "log"
    about = "sends to three logs, and polls them by offset (as with Kafka)"
    needs = ("send", "poll")
    model = "log"
    mix: ClassVar[dict[str, float]] = {"poll": 0.5, "send": 0.5}
    settings: ClassVar[dict[str, int]] = {"keys": 3, "writes": 0}

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._offset: dict[tuple[int, str], int] = {}
        self._sent: dict[Any, str] = {}
        """Acknowledged value -> its topic."""
        self._topics = [f"t{number}" for number in range(self.settings["keys"])]
        self._count_of = dict.fromkeys(self._topics, 0)
        """Topic -> values sent to it."""

    def next(self, client: int) -> Request:
        topic: str = self.choose(*self._topics)
        if self.function() == "poll":
            return Request("poll", topic, (self._offset.get((client, topic), 0),))
        self._count_of[topic] += 1
        if self._count_of[topic] == self.settings["writes"]:
            fresh = f"t{len(self._count_of)}"
            self._count_of[fresh] = 0
            self._topics[self._topics.index(topic)] = fresh
        return Request("send", topic, (self.unique(),))

    def can_probe(self) -> bool:
        return True

    def answered(self, client: int, request: Request, answer: Any) -> None:
        if request.f == "send":
            self._sent[request.arguments[0]] = request.key
        elif answer:
            self._offset[client, request.key] = answer[-1][0] + 1

    def last(self, client: int) -> list[Request]:
        return [Request("poll", topic, (0,)) for topic in self._count_of]

    def is_behind(self, request: Request, answer: Any) -> bool:
        polled = {value for _, value in answer or ()}
        return any(topic == request.key and value not in polled for value, topic in self._sent.items())

    def is_complete(self, answers: list[Any]) -> bool:
        return self._sent.keys() <= {value for polled in answers for _, value in polled or ()}
