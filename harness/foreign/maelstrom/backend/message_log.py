"""The records of a run's messages: a text log if the user asks for one, and a trace for the report."""

from pathlib import Path

import msgspec

from harness.foreign.maelstrom.backend.program import PeerMessage
from harness.foreign.maelstrom.messages import Envelope, line_of
from harness.record.rows import AgentEvent, RowWriter

MESSAGES_KEPT = 200_000
ROWS_AT_ONCE = 1000


class MessageLog:
    """Numbers the messages. It logs them as they are sent or received, if ``log_net`` is send, recv or both."""

    def __init__(self, path: Path, log_net: str) -> None:
        self._path = path
        self._log_sent = log_net in ("send", "both")
        self._log_received = log_net in ("recv", "both")
        self._message_count = 0

    def new_message(self, source: str, dest: str, body: bytes | msgspec.Raw) -> bytes:
        """Give the message the next id, log it as sent, and return its line."""
        self._message_count += 1
        line = line_of(self._message_count, source, dest, body)
        if self._log_sent:
            self._log("send", line)
        return line

    def received(self, line: bytes) -> None:
        if self._log_received:
            self._log("recv", line)

    def sent_and_received(self, message: Envelope) -> None:
        """Log a message to a client or service. These get only its body, so it needs no line unless it is logged."""
        if self._log_sent or self._log_received:
            self.received(self.new_message(message.src, message.dest, message.body))

    def _log(self, verb: str, line: bytes) -> None:
        with self._path.open("ab") as file:
            file.write(b"%b %b" % (verb.encode(), line))


class MessageTrace:
    """Records the first ``MESSAGES_KEPT`` messages between nodes, for the report."""

    def __init__(self, path: Path, names: list[str]) -> None:
        self._writer = RowWriter(path)
        self._names = names
        self._rows: list[AgentEvent] = []
        self._rows_left = MESSAGES_KEPT

    def record(self, message: PeerMessage, time_ns: int, fate: str) -> None:
        if self._rows_left <= 0:
            return
        self._rows_left -= 1
        extra = {
            "name": message.kind,
            "source": self._names[message.source],
            "target": self._names[message.target],
            "sent_ns": message.sent_ns,
            "fate": fate,
        }
        self._rows.append(AgentEvent(time_ns, "message", extra=extra))
        if not self._rows_left:
            self._rows.append(AgentEvent(time_ns, "bounded", extra=MESSAGES_KEPT))
        if len(self._rows) >= ROWS_AT_ONCE:
            self.flush()

    def flush(self) -> None:
        self._writer.write(self._rows)
        self._rows.clear()
