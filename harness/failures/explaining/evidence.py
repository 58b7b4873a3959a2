"""The observations of a replay up to its failure, in bounded memory. Times count from the start of the load."""

import os
from collections import deque
from collections.abc import Iterable

from harness.failures.explaining.decoding.formats import decompressed, is_printable
from harness.failures.explaining.decoding.http import Call, HttpReader, NotHttp, reader_for
from harness.record.observations import (
    Arrival,
    CopyChange,
    FailedCall,
    FileCall,
    FileCorrupted,
    FileUndone,
    Lifecycle,
    Message,
    Observed,
    Print,
    Receipt,
    Secrets,
    SyncEnd,
    Waits,
)
from harness.record.redaction.masking import Mask

MAX_RECENT = 200_000
"""Only this many of the last messages and file calls are kept, besides those that concern a followed value."""
MAX_SPECIAL = 10_000
MAX_CONTENT_BYTES = 128 << 20
"""Beyond that, older messages and file calls keep only their previews."""
MAX_HEADER_BYTES = 12
HEADER_NS = 50_000
"""A program may send a short header by itself. The rest of the message then follows within this time."""
CLIENTS = "clients"

Direction = tuple[int, str, bool]


def direction_of(message: Message) -> Direction:
    """The same for all that one end of a connection sends."""
    return message.connection, message.node, message.is_reverse


class Evidence:
    def __init__(self, observations: Iterable[Observed], zero_ns: int = 0, until_ns: int = 0) -> None:
        self.messages: deque[Message] = deque(maxlen=MAX_RECENT)
        self.file_calls: deque[FileCall] = deque(maxlen=MAX_RECENT)
        self.receipts: deque[Receipt] = deque(maxlen=MAX_RECENT)
        self.prints: deque[Print] = deque(maxlen=MAX_RECENT)
        self.carrying: list[Message] = []
        """The first messages that contain a followed value."""
        self.copy_changes: deque[tuple[CopyChange, FileCall | None]] = deque(maxlen=MAX_SPECIAL)
        """Each with the call that caused it."""
        self.failed_calls: deque[FailedCall] = deque(maxlen=MAX_SPECIAL)
        self.undone: deque[FileUndone] = deque(maxlen=MAX_SPECIAL)
        self.corruptions: deque[FileCorrupted] = deque(maxlen=MAX_SPECIAL)
        self.lifecycle: deque[Lifecycle] = deque(maxlen=MAX_SPECIAL)
        self.waits: list[Waits] = []
        self.headings: dict[int, str] = {}
        """By the number of an HTTP message: its method and path, or its status. Its content is only the body."""
        self._call_sizes: dict[int, list[tuple[int, str, int]]] = {}
        """Likewise: the stream, the heading and the size of the body, for each call in it."""
        self.mask = Mask({})
        self._http: dict[Direction, HttpReader | None] = {}
        self._http_methods: dict[int, deque[bytes]] = {}
        self._last_sent: dict[Direction, Message] = {}
        self._with_content: deque[Message | FileCall] = deque()
        self._content_bytes = 0
        self._failed_syncs: deque[SyncEnd] = deque(maxlen=MAX_SPECIAL)
        self._in_flight: dict[int, Message] = {}
        self._syncs: dict[int, FileCall] = {}
        self._last_call: dict[str, FileCall] = {}
        for observation in observations:
            observation.time_ns -= zero_ns
            self._complete(observation)
            if observation.time_ns <= until_ns:
                self._add(observation)

    def _complete(self, observation: Observed) -> None:
        """Fill in the fate of an earlier observation. It may be decided after the failure."""
        if isinstance(observation, Arrival) and (message := self._in_flight.pop(observation.message, None)):
            message.arrived_ns = observation.time_ns
        elif isinstance(observation, SyncEnd) and (sync := self._syncs.pop(observation.sync, None)):
            sync.ended_ns = observation.time_ns
            sync.has_failed = observation.has_failed
            self._last_call[sync.node] = sync
        elif isinstance(observation, Secrets):
            self.mask.add({os.fsdecode(value): os.fsdecode(name) for value, name in observation.names.items()})

    def _add(self, observation: Observed) -> None:
        match observation:
            case Message():
                self._add_message(observation)
            case Receipt():
                self.receipts.append(observation)
            case Print():
                self.prints.append(observation)
            case FileCall():
                self._add_file_call(observation)
            case CopyChange():
                call = self._last_call.get(observation.node)
                self.copy_changes.append((observation, call if call and call.number == observation.cause else None))
            case FailedCall():
                self.failed_calls.append(observation)
            case FileUndone():
                self.undone.append(observation)
            case FileCorrupted():
                self.corruptions.append(observation)
            case Lifecycle():
                self.lifecycle.append(observation)
            case SyncEnd() if observation.has_failed:
                self._failed_syncs.append(observation)
            case Waits():
                self.waits.append(observation)

    def _add_file_call(self, call: FileCall) -> None:
        self.file_calls.append(call)
        self._count_content(call)
        self._last_call[call.node] = call
        if call.operation == "sync":
            self._syncs[call.number] = call

    def _add_message(self, message: Message) -> None:
        if message.connection and not self._reassemble(message):
            return
        message.content = decompressed(message.content)  # so that keys and values can be found in it
        self._count_content(message)
        if len(self.messages) == MAX_RECENT and not self.messages[0].values:
            self._in_flight.pop(self.messages[0].number, None)
        self.messages.append(message)
        self._in_flight[message.number] = message
        if message.values and len(self.carrying) < MAX_SPECIAL:
            self.carrying.append(message)

    def _reassemble(self, message: Message) -> bool:
        """Make the content of a TCP message decodable by itself. Returns False if it is only HTTP's own traffic."""
        direction = direction_of(message)
        if direction not in self._http:
            methods = self._http_methods.setdefault(message.connection, deque())
            self._http[direction] = reader_for(message.content, methods)
        if (reader := self._http[direction]) is not None:
            try:
                if not message.content:
                    raise NotHttp
                calls = reader.feed(message.content)
            except NotHttp:
                self._http[direction] = None
                return True
            message.content = b"".join(call.body for call in calls)
            self.headings[message.number] = heading = " ".join(call.heading for call in calls if call.heading)
            self._call_sizes[message.number] = [(call.stream, call.heading, len(call.body)) for call in calls]
            return bool(heading or message.content or message.values)
        before = self._last_sent.get(direction)
        self._last_sent[direction] = message
        if before and self.messages[-1] is before and _is_header(before, message):
            self.messages.pop()
            message.content = before.content + message.content
        return True

    def calls_in(self, message: Message) -> list[Call]:
        """The HTTP requests or responses in a send. Empty for any other protocol."""
        calls = []
        begin = 0
        for stream, heading, size in self._call_sizes.get(message.number, ()):
            calls.append(Call(stream, heading, message.content[begin : begin + size]))
            begin += size
        return calls

    def _count_content(self, observation: Message | FileCall) -> None:
        self._with_content.append(observation)
        self._content_bytes += len(observation.content)
        while self._content_bytes > MAX_CONTENT_BYTES or len(self._with_content) > 2 * MAX_RECENT:
            oldest = self._with_content.popleft()
            self._content_bytes -= len(oldest.content)
            oldest.content = b""

    def endangered_words(self, since_ns: int) -> tuple[str, ...]:
        """The words in the data of the first failed write or sync since that time that has any."""
        failures: list[SyncEnd | FailedCall] = [*self._failed_syncs, *self.failed_calls]
        recent = [one for one in failures if one.time_ns >= since_ns and one.words]
        return min(recent, key=lambda one: one.number).words if recent else ()

    def starts(self, node: str) -> list[Lifecycle]:
        return [one for one in self.lifecycle if (one.node, one.event) == (node, "start")]

    def ends(self, node: str) -> list[Lifecycle]:
        return [one for one in self.lifecycle if (one.node, one.event) == (node, "end")]


def _is_header(first: Message, second: Message) -> bool:
    is_at_once = second.time_ns - first.time_ns <= HEADER_NS
    return (
        is_at_once and first.size <= MAX_HEADER_BYTES and first.size < second.size and not is_printable(first.content)
    )
