"""What messages and records say: as text for a reader, and as kinds and numbers for the walk."""

import re
from collections import Counter
from collections.abc import Collection
from functools import cached_property
from typing import Any

from harness.failures.explaining.decoding.formats import is_printable
from harness.failures.explaining.decoding.framing import decode
from harness.failures.explaining.decoding.http import Call
from harness.failures.explaining.decoding.kinds import kind_of_bytes, kind_of_values, kinds_of_records, leaves, shape
from harness.failures.explaining.decoding.rendering import escaped, render, without_padding
from harness.failures.explaining.evidence import CLIENTS, Evidence
from harness.record.observations import FileCall, Message
from harness.record.redaction.masking import PLACEHOLDER

QUOTED_CHARACTERS = 180
QUOTED_BYTES = 48
"""The limit for data that is neither text nor in a known format."""
NUMBER_BYTES = 16
"""A binary write of this size is usually a counter or a header."""
UNFOLDED_CHARACTERS = 1500
SAMPLED_MESSAGES = 2000
ROUTINE_SHARE = 0.025
"""A kind of message is routine if it makes up more than this share of all, and is not one of a few."""
FEW = 8
IDENTIFIER_BYTES = (6, 64)
_IDENTIFIER = re.compile(rb"\S*\d\S*")
_ADDRESS = re.compile(rb"\d+(\.\d+){3}(:\d+)?")
_NUMBER = re.compile(r"(?<![\w.])\d{1,18}(?![\w.]\d)")

Payload = Message | FileCall


def numbers_in(text: str) -> set[int]:
    return set(map(int, _NUMBER.findall(text)))


def _is_identifier(data: bytes) -> bool:
    if not IDENTIFIER_BYTES[0] <= len(data) <= IDENTIFIER_BYTES[1]:
        return False
    return not is_printable(data) or bool(_IDENTIFIER.fullmatch(data) and not _ADDRESS.fullmatch(data))


class Payloads:
    """Decodes only what is asked for. ``wanted``: the words that a shortened quote should keep."""

    def __init__(self, evidence: Evidence, wanted: Collection[str]) -> None:
        self._evidence = evidence
        self._wanted = wanted
        self._values: dict[int, list[Any] | None] = {}
        self._kinds: dict[int, str] = {}

    def decoded(self, payload: Payload) -> list[Any] | None:
        if payload.number not in self._values:
            self._values[payload.number] = decode(payload.content)
        return self._values[payload.number]

    def quoted(self, payload: Payload) -> str:
        """ ": `text`", or "" if a reader would learn nothing from the bytes."""
        text = self.readable(payload, QUOTED_CHARACTERS)
        if not text and isinstance(payload, Message):
            ending = "…" if payload.size > QUOTED_BYTES else ""
            text = escaped(payload.preview[:QUOTED_BYTES]) + ending
        elif not text and 0 < len(payload.preview) == payload.size <= NUMBER_BYTES:
            text = payload.preview.hex(" ")
        return f": `{text}`" if text else ""

    def unfolded(self, payload: Payload) -> str:
        """For the report."""
        return self._rendered(payload, UNFOLDED_CHARACTERS) or escaped(payload.preview)

    def readable(self, payload: Payload, limit: int) -> str:
        heading = self._evidence.headings.get(payload.number)
        if isinstance(payload, Message) and len(calls := self._evidence.calls_in(payload)) > 1:
            return "; ".join(self._call_text(payload, call, limit // len(calls)) for call in calls)
        if heading is not None:
            body = self._rendered(payload, limit) or (payload.content and self.render([payload.content], limit))
            return self._evidence.mask.text(f"{heading} {body or ''}".strip())
        if text := self._rendered(payload, limit):
            return text
        data = payload.preview.rstrip(b"\0")
        if not is_printable(data):
            return ""
        text = without_padding(" ".join(data.decode().split()))
        if '{"' in text or '["' in text:  # more of a JSON document fits without its quotes
            text = text.replace('\\"', "").replace('"', "").replace(": ", ":")
        is_cut = len(text) > limit or payload.size > len(payload.preview)
        return f"{text[:limit]}…" if text and is_cut else text

    def _call_text(self, send: Message, call: Call, limit: int) -> str:
        """A secret may lie across two bodies, so only a send without any is shown in parts."""
        body = self.render(decode(call.body) or [call.body], limit) if call.body and self.is_plain(send) else ""
        return self._evidence.mask.text(f"{call.heading} {body}".strip())

    def message_text(self, send: Message, heading: str, part: list[Any] | None, limit: int) -> str:
        """One message of a send. ``part``: its values, if the send has several.

        ``heading``: that of its HTTP message, which may have been sent before the body.
        """
        if part is not None and self.is_plain(send):
            body = self.render(part, limit)
        elif len(self._evidence.calls_in(send)) > 1:  # the other bodies belong to other headings
            body = ""
        elif heading:
            body = self._rendered(send, limit) or (self.render([send.content], limit) if send.content else "")
        else:
            ending = "…" if send.size > QUOTED_BYTES else ""
            body = self.readable(send, limit) or escaped(send.preview[:QUOTED_BYTES]) + ending
        return self._evidence.mask.text(f"{heading} {body}".strip())

    def is_plain(self, send: Message) -> bool:
        """Whether nothing in it is masked, so that any part of it can be shown."""
        return self._evidence.mask.data(send.content) == send.content and not PLACEHOLDER.search(escaped(send.preview))

    def _rendered(self, payload: Payload, limit: int) -> str:
        values = self.decoded(payload)
        if values is None:
            return ""
        text = self.render(values, limit)
        # Bytes of a secret that were read as numbers can no longer be recognized.
        has_secret = self._evidence.mask.data(payload.content) != payload.content
        return "" if has_secret and not PLACEHOLDER.search(text) else text

    def render(self, values: list[Any], limit: int) -> str:
        return render(values, self._evidence.mask, limit, self._wanted)

    def is_public(self, word: str) -> bool:
        return self._evidence.mask.text(word) == word

    def kind(self, message: Message) -> str:
        if message.number not in self._kinds:
            values = self.decoded(message)
            kind = kind_of_values(values) if values else kind_of_bytes(message.content or message.preview)
            self._kinds[message.number] = shape(self._evidence.headings.get(message.number, "")) + kind
        return self._kinds[message.number]

    def kinds(self, message: Message) -> set[str]:
        """The kind of each message in this send, which may hold several."""
        heading = shape(self._evidence.headings.get(message.number, ""))
        return {self.kind(message), *(heading + kind for kind in kinds_of_records(self.decoded(message) or ()))}

    def numbers(self, payload: Payload) -> set[int]:
        values = self.decoded(payload)
        if values is None:
            return numbers_in(self.readable(payload, QUOTED_CHARACTERS))
        return {leaf for leaf in leaves(values) if isinstance(leaf, int)}

    def identifiers(self, message: Message) -> set[str | bytes]:
        """The fields that may name a request: single words that are long, and have a digit."""
        texts = (leaf for leaf in leaves(self.decoded(message)) if not isinstance(leaf, int))
        return {
            text for text in texts if _is_identifier(text if isinstance(text, bytes) else text.encode(errors="replace"))
        }

    def counters(self, message: Message) -> set[tuple[object, int]]:
        """The outermost fields that hold a number, by name. One of them may number the requests."""
        records = (value for value in self.decoded(message) or () if isinstance(value, dict))
        return {(name, value) for record in records for name, value in record.items() if type(value) is int and value}

    def is_routine(self, message: Message) -> bool:
        return self.kind(message) in self._routine_kinds

    @cached_property
    def _routine_kinds(self) -> set[str]:
        messages = [one for one in self._evidence.messages if CLIENTS not in (one.node, one.peer)]
        sample = messages[:: len(messages) // SAMPLED_MESSAGES | 1]  # odd, because requests and replies alternate
        counts = Counter(map(self.kind, sample))
        return {kind for kind, number in counts.items() if number > max(FEW, ROUTINE_SHARE * len(sample))}
