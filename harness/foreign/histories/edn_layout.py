"""The fastest path for EDN: if all lines have the same layout, text substitution turns them into JSON.

``{:type :ok, :f :read, :value [1 nil], :process 3}`` becomes ``["ok","read",[1,null],3]``. If a line has another
layout, or holds anything but integers, ``nil``, vectors and transaction steps, JSON decoding fails and a slower parser
takes over.
"""

import re
from typing import Any, Literal, NamedTuple, Self, cast

import msgspec

from harness.checkers.linearizability.history import UNKNOWN
from harness.foreign.histories.events import Event, FunctionNames
from harness.foreign.histories.frozen_types import Frozen

_FIELD = re.compile(
    r"(?P<name>:[\w.-]+) "
    r"(?P<colon>:?)"  # if the value is a keyword
    r"(?P<value>\[[^\"{}]*?\](?=[,} ]+(?::|$))|[^\s,\[\]{}\"]+)"  # a vector, or one token
)
_STEPS = (":append", ":r", ":w", ":read", ":write", ":send", ":poll")
_TYPES: dict[str, Any] = {
    "type": Literal["invoke", "ok", "fail", "info"],
    "f": str,
    "process": int,
    "value": Frozen,
    "key": Frozen,
    "time": int,
    "index": int,
}


class _Field(NamedTuple):
    attribute: str
    """The attribute of ``Event``, or a made-up name if the field is not needed."""
    text_before: str
    """All text between the previous value and this one, such as ``, :f :``."""
    is_keyword: bool
    """A keyword becomes a JSON string."""


class Layout:
    """The separators and field names of a line.

    ``exchanges`` lists the text replacements as (EDN, JSON): one for the text before each value, and one for the end of
    the line. For the example above, they begin::

        '{:type :'   ->  '["'
        ', :f :'     ->  '","'
        ', :value '  ->  '",'

    ``fields`` names the attribute of ``Event`` that each value belongs to.
    """

    def __init__(self, exchanges: list[tuple[str, str]], fields: list[str]) -> None:
        self.replacements = exchanges
        self.decoder = msgspec.json.Decoder(_event_type(fields))
        any_value = r":?[^,\"{}]*+"
        pattern = "".join(re.escape(edn) + any_value for edn, _ in exchanges[:-1])
        self.fits = re.compile(pattern + r"\}$").match
        """Whether a line may have this layout."""

    @classmethod
    def of(cls, line: str, key_field: str | None) -> Self | None:
        """Infer the layout from a line that holds one event.

        Returns None if text substitution cannot convert the line.
        """
        fields = _split_fields(line, key_field)
        if not _are_convertible(fields):
            return None
        return cls(_replacements(fields), [field.attribute for field in fields])

    def events(self, text: str, names: FunctionNames) -> list[Event] | None:
        """Parse ``text``, which consists of whole lines, into events.

        Returns None if any line has a different layout.
        """
        if '"' in text or "\\" in text:
            return None  # the replacements would change the inside of strings
        if not text.endswith("\n"):
            text += "\n"
        lines = text.count("\n")
        for edn, json in self.replacements:
            text = text.replace(edn, json)
        if "[:" in text:
            for step in _STEPS:
                text = text.replace(f"[{step} ", f'["{step}",')
        if "nil" in text:
            text = text.replace(" nil", " null").replace("[nil", "[null").replace(",nil,", ",null,")
        # Only steps still have a colon. Any other is a field that the first line lacked, or a keyword as a value.
        if text.count(":") > text.count('[":'):
            return None
        try:
            events = cast("list[Event]", self.decoder.decode_lines(text.replace(" ", ",")))
        except msgspec.DecodeError:
            return None
        if len(events) != lines:
            return None
        if any(names[function] != function for function in {event.f for event in events}):
            for event in events:
                event.f = names[event.f]
        return events


def _split_fields(line: str, key_field: str | None) -> list[_Field]:
    """The fields of a line. Empty unless it is one map, without strings, that ``_FIELD`` matches throughout."""
    if not line.startswith("{") or '"' in line:
        return []
    attributes = {f":{name}": name for name in ("type", "f", "process", "value", "time", "index")}
    attributes[f":{key_field or 'key'}"] = "key"
    fields: list[_Field] = []
    previous_end = 0
    for match in _FIELD.finditer(line):
        separator = line[previous_end : match.start()]
        if not 0 < len(separator) <= len(", "):
            return []
        attribute = attributes.get(match["name"], f"other_{len(fields)}")
        text_before = line[previous_end : match.start("value")]
        fields.append(_Field(attribute, text_before, is_keyword=bool(match["colon"])))
        previous_end = match.end()
    return fields if line[previous_end:] == "}" else []


def _are_convertible(fields: list[_Field]) -> bool:
    attributes = {field.attribute for field in fields}
    texts = {field.text_before for field in fields}
    if len(attributes) < len(fields) or len(texts) < len(fields):
        return False  # a replacement must identify one field
    keywords = {field.attribute for field in fields if field.is_keyword}
    return {"type", "f"} <= keywords and {"process", "value"} <= attributes and "value" not in keywords


def _replacements(fields: list[_Field]) -> list[tuple[str, str]]:
    """Each replacement closes the previous value, and opens the next."""
    replacements: list[tuple[str, str]] = []
    previous_quote = ""
    for field in fields:
        separator = "," if replacements else "["
        quote = '"' if field.is_keyword else ""
        replacements.append((field.text_before, previous_quote + separator + quote))
        previous_quote = quote
    return [*replacements, ("}\n", f"{previous_quote}]\n")]


def _event_type(fields: list[str]) -> type[msgspec.Struct]:
    """A struct with the attributes of ``Event`` that decodes from an array of these fields.

    Its instances are used as events, which saves copying each one.
    """
    absent = [name for name in Event.__struct_fields__ if name not in fields]
    defaults = {"line": 0, "seen": UNKNOWN}
    columns: list[Any] = [(name, _TYPES.get(name, Any)) for name in fields]
    columns += [(name, Any, defaults.get(name)) for name in absent]
    return msgspec.defstruct("EdnEvent", columns, array_like=True, gc=False)
