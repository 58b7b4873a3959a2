"""Clients send values to a few logs and poll them. No value may be lost, duplicated or reordered."""

from typing import Any, ClassVar

from harness.workloads.answers import as_integer, as_rows
from harness.workloads.workload import Backlog, Request, Workload


class Logs(Workload):
    """Sends to logs, and polls them.

    Settings: ``keys`` is the number of logs in use at a time; a log is replaced after ``writes`` sends (0: never).
    """

    name = "log"
    about = "sends to three logs, and polls them by offset (as with Kafka)"
    needs = ("send", "poll")
    model = "log"
    mix: ClassVar[dict[str, float]] = {"poll": 0.5, "send": 0.5}
    settings: ClassVar[dict[str, int]] = {"keys": 3, "writes": 0}
    has_consumers = True
    weak_reads = ("poll",)

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._positions: dict[tuple[int, str], int] = {}
        """(client, topic) -> the offset of its next poll."""
        self._sent: dict[Any, str] = {}
        """Acknowledged value -> its topic."""
        self._topics = [f"t{number}" for number in range(self.settings["keys"])]
        self._count_of = dict.fromkeys(self._topics, 0)
        """Topic -> values sent to it."""
        self._last_offsets: dict[str, int] = {}
        """Topic -> the highest offset that a send or a poll returned."""
        self._marked_offsets: dict[str, int] = {}
        """``_last_offsets`` at the final heal. Every client must poll up to these."""

    def next(self, client: int) -> Request:
        topic: str = self.choose(*self._topics)
        if self.function() == "poll":
            return Request("poll", topic, (self._positions.get((client, topic), 0),))
        self._count_of[topic] += 1
        if self._count_of[topic] == self.settings["writes"]:
            fresh = f"t{len(self._count_of)}"
            self._count_of[fresh] = 0
            self._topics[self._topics.index(topic)] = fresh
        return Request("send", topic, (self.unique(),))

    def can_probe(self) -> bool:
        return True

    def convert(self, request: Request, answer: Any) -> Any:
        if request.f == "send":
            return None if answer is None else as_integer(answer, "the offset that send returns")
        records = as_rows(answer, "the result of poll", "offset", "value")
        return [[as_integer(offset, "an offset"), value] for offset, value in records]

    def answered(self, client: int, request: Request, answer: Any) -> None:
        topic = request.key
        offset = None
        if request.f == "send":
            self._sent[request.arguments[0]] = topic
            offset = answer
        elif answer:
            offset, _ = answer[-1]
            self._positions[client, topic] = offset + 1
        if offset is not None:
            self._last_offsets[topic] = max(offset, self._last_offsets.get(topic, offset))

    def mark_end(self) -> None:
        self._marked_offsets = dict(self._last_offsets)

    def backlog(self, client: int) -> Backlog | None:
        ends = self._marked_offsets
        positions = {topic: self._positions.get((client, topic), 0) for topic in ends}
        behind = [topic for topic in ends if positions[topic] <= ends[topic]]
        if not behind:
            return None
        topic = behind[0]
        position = positions[topic]
        return Backlog(
            Request("poll", topic, (position,)),
            size=sum(ends[one] + 1 - positions[one] for one in behind),
            description=f"still polls {topic} at offset {position}, although the log reaches offset {ends[topic]}",
        )

    def next_page(self, request: Request, received: Any) -> Request | None:
        offset = 0
        if received:
            last_offset, _value = received[-1]
            offset = last_offset + 1
        known_end = self._last_offsets.get(request.key)
        is_past_end = known_end is None or offset > known_end
        if is_past_end and not self.is_behind(request, received):
            return None
        return Request("poll", request.key, (offset,))

    def last(self, client: int) -> list[Request]:
        return [Request("poll", topic, (0,)) for topic in self._count_of]

    def is_behind(self, request: Request, answer: Any) -> bool:
        polled = {str(value) for _, value in answer or ()}
        return any(topic == request.key and str(value) not in polled for value, topic in self._sent.items())

    def is_complete(self, answers: list[Any]) -> bool:
        return self._sent.keys() <= {value for polled in answers for _, value in polled or ()}
