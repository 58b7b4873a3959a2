"""Decoded values as one short line, such as ``{type:append, prev:43, entries:[[44, 2, v0047], … 8 in all]}``."""

import base64
import binascii
import json
import re
from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from harness.failures.explaining.decoding.formats import MAX_DEPTH, Tagged, decode_named, is_printable
from harness.failures.explaining.decoding.framing import Marker
from harness.failures.explaining.decoding.pickles import Call
from harness.record.redaction.credentials import can_be_secret, is_secret_name, looks_random
from harness.record.redaction.masking import Mask, placeholder_for
from harness.text.abridging import shortened

MAX_SEARCHED_ITEMS = 2000
"""A longer list or map is searched only this far for the wanted words."""
SMALL_CHARACTERS = 45
"""So short a part is shown at any depth."""
_PADDING = re.compile(r"([^\d\s])\1{15,}")
_UUID = re.compile(r"\b([0-9a-f]{4})[0-9a-f]{4}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\b")
_BASE64 = re.compile(r"(?:[A-Za-z0-9+/]{4}){2,}(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?")


class _Detail(NamedTuple):
    items: int
    """The most items of a list of records, or of a large map."""
    fields: int
    """A map or a list of plain values is shown whole up to this size."""
    characters: int
    depth: int
    has_nulls: bool = False
    """Whether a map shows its null fields although it has others."""


_DETAILS = (
    _Detail(items=8, fields=24, characters=100, depth=MAX_DEPTH, has_nulls=True),
    _Detail(items=8, fields=24, characters=100, depth=MAX_DEPTH),
    _Detail(items=1, fields=16, characters=60, depth=5),
    _Detail(items=1, fields=16, characters=30, depth=3),
    _Detail(items=1, fields=16, characters=24, depth=2),
    _Detail(items=1, fields=16, characters=24, depth=1),
)
"""The first that fits is used. The outermost fields go last, because they say what a message means."""


def escaped(data: bytes) -> str:
    return data.decode("latin-1").encode("unicode_escape").decode()


def without_padding(text: str) -> str:
    return _PADDING.sub(r"\1\1\1…", text)


def render(values: Sequence[Any], mask: Mask, limit: int, wanted: Collection[str] = ()) -> str:
    """At most ``limit`` characters. Where a part must go, that with one of the ``wanted`` words stays."""
    text = ""
    for detail in _DETAILS:
        text = mask.text(_Renderer(mask, detail, wanted).sequence(values))
        if len(text) > limit:  # their first digits tell them apart, and the other fields say more
            text = _UUID.sub(r"\1…", text)
        if len(text) <= limit:
            return text
    return shortened(text, limit, ellipsis_counts=True)


def _is_small(value: Collection[Any]) -> bool:
    return len(value) <= SMALL_CHARACTERS and len(repr(value)) <= SMALL_CHARACTERS


class _Renderer:
    def __init__(self, mask: Mask, detail: _Detail, wanted: Collection[str]) -> None:
        self._mask = mask
        self._detail = detail
        self._wanted = wanted

    def sequence(self, values: Sequence[Any]) -> str:
        """The values of one send. Its records may be several messages."""
        records = [value for value in values if isinstance(value, dict | list)]
        if len(records) > max(2, self._detail.items):
            return " ".join(self._some([self._value(record, 0) for record in records], len(records)))
        return " ".join(self._value(value, 0) for value in values if value != "")

    def _value(self, value: Any, depth: int) -> str:
        match value:
            case Marker():
                return f"0x{value:02x}"
            case Tagged():
                return f"tag{value.tag}({self._value(value.value, depth + 1) if depth < MAX_DEPTH else '…'})"
            case dict():
                is_too_deep = depth >= self._detail.depth and not _is_small(value)
                return "{" + self._hint(value) + "}" if is_too_deep else self._map(value, depth + 1)
            case Call([str(name), *arguments]):
                return f"{self._text(name, MAX_DEPTH)}({self._list(arguments, depth + 1)[1:-1]})"
            case list() | tuple():
                return self._list(value, depth + 1)
            case str():
                return self._text(value, depth)
            case bytes():
                return self._bytes(value, depth)
            case None | bool() | int() | float():
                return json.dumps(value)
        return f"<{type(value).__name__}>"

    def _map(self, fields: dict[Any, Any], depth: int) -> str:
        present = [(name, value) for name, value in fields.items() if value is not None]
        if not present or (self._detail.has_nulls and len(fields) <= self._detail.fields):
            present = list(fields.items())
        del present[MAX_SEARCHED_ITEMS:]
        texts = [f"{self._value(name, MAX_DEPTH)}:{self._field(name, value, depth)}" for name, value in present]
        if len(texts) > self._detail.fields:
            texts = self._some(texts, len(fields))
        return "{" + ", ".join(texts) + "}"

    def _field(self, name: Any, value: Any, depth: int) -> str:
        if (
            isinstance(name, str)
            and isinstance(value, str | bytes)
            and value
            and is_secret_name(name)
            and name != "key"
        ):
            text = value if isinstance(value, str) else escaped(value)
            if can_be_secret(text) and (looks_random(text) or not name.lower().endswith("key")):  # a store has keys too
                return placeholder_for(self._text(name, MAX_DEPTH)).decode(errors="replace")
        return self._value(value, depth)

    def _list(self, items: Sequence[Any], depth: int) -> str:
        has_records = any(isinstance(item, dict | list) for item in items[:1])
        if depth > self._detail.depth + (not has_records) and not _is_small(items):
            return f"[{self._hint(items)} {len(items):,} in all]"
        texts = [self._value(item, depth) for item in items[:MAX_SEARCHED_ITEMS]]
        if len(texts) > (self._detail.items if has_records else self._detail.fields):
            texts = self._some(texts, len(items))
        return "[" + ", ".join(texts) + "]"

    def _hint(self, value: Any) -> str:
        """What stands for a part that is left out."""
        text = repr(value) if self._wanted else ""
        return " ".join(["…", *(f"{word} …" for word in self._wanted if word in text)])

    def _some(self, texts: list[str], total: int) -> list[str]:
        """Those with a wanted word, or else the first."""
        wanted = [text for text in texts if any(word in text for word in self._wanted)]
        chosen = (wanted or texts)[: self._detail.items]
        before = ["…"] if chosen[0] != texts[0] else []
        return [*before, *chosen, f"… {total:,} in all"]

    def _text(self, text: str, depth: int) -> str:
        if self._mask.text(text) == text and _BASE64.fullmatch(text):  # JSON has no other way to carry bytes
            with suppress(binascii.Error):
                inner = base64.b64decode(text)
                if is_printable(inner) and (b" " in inner or b'"' in inner):
                    return f"base64({self._bytes(inner, depth)})"
        try:
            return self._bytes(text.encode(errors="surrogateescape"), depth)
        except UnicodeEncodeError:
            return self._bytes(text.encode(errors="surrogatepass"), depth)

    def _bytes(self, data: bytes, depth: int) -> str:
        if depth < self._detail.depth and (inner := decode_named(data)):
            return " ".join(self._value(value, depth + 1) for value in inner)
        data = self._mask.data(data)
        if not data:
            return '""'
        try:
            text = " ".join(data.decode().split())
        except UnicodeDecodeError:
            text = escaped(data)
        return self._excerpt(without_padding(text) if text.isprintable() else escaped(data))

    def _excerpt(self, text: str) -> str:
        limit = self._detail.characters
        if len(text) <= limit:
            return text
        ends = [text.find(word) + len(word) + 1 for word in self._wanted if word in text]
        end = max(limit, min(ends, default=0))
        before = "…" if end > limit else ""
        after = "…" if end < len(text) else ""
        return before + text[end - limit : end] + after
