"""The fastest path for EDN: if all lines have the same layout, text substitution turns them into JSON.

``{:type :ok, :f :read, :value [1 nil], :process 3}`` becomes ``["ok","read",[1,null],3]``. If a line has another
layout, or holds anything but integers, ``nil``, vectors and transaction steps, JSON decoding fails and a slower parser
takes over.
"""

import re
from typing import Any, Literal, Self, cast

import msgspec

from harness.checkers.linearizability.history import UNKNOWN
from harness.histories.events import Event, FunctionNames
from harness.histories.frozen_types import Frozen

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
        if line[:1] != "{" or line[-1:] != "}" or '"' in line:
            return None
        names = {f":{name}": name for name in ("type", "f", "process", "value", "time", "index")}
        names[f":{key_field or 'key'}"] = "key"
        replacements: list[tuple[str, str]] = []
        fields: list[str] = []
        keywords: set[str] = set()  # the fields whose value is a keyword, and so becomes a string
        previous_end = 0
        quote = ""
        for match in _FIELD.finditer(line):
            is_first = not fields
            gap = match.start() - previous_end
            between = line[previous_end : match.start("value")]
            follows_separator = gap <= len(", ") and (gap > 0 or is_first)
            if not follows_separator or between in dict(replacements):
                return None
            field = names.get(match["name"], f"other_{len(fields)}")
            separator = "[" if is_first else f"{quote},"  # also closes the previous value
            quote = '"' if match["colon"] else ""
            if quote:
                keywords.add(field)
            replacements.append((between, separator + quote))
            fields.append(field)
            previous_end = match.end()
        is_complete = line[previous_end:] == "}" and {"type", "f", "process", "value"} <= set(fields)
        has_duplicates = len(set(fields)) < len(fields)
        if not is_complete or has_duplicates:
            return None
        if not {"type", "f"} <= keywords or "value" in keywords:
            return None
        replacements.append(("}\n", f"{quote}]\n"))
        return cls(replacements, fields)

    def events(self, text: str, names: FunctionNames) -> list[Event] | None:
        """Parse ``text``, which consists of whole lines, into events.

        Returns None if any line has a different layout.
        """
        if '"' in text or "\\" in text:
            return None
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
        if text.count(":") > text.count('[":'):  # a field that the first line lacked, or a keyword as a value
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


def _event_type(fields: list[str]) -> type[msgspec.Struct]:
    """A struct with the attributes of ``Event`` that decodes from an array of these fields.

    Its instances are used as events, which saves copying each one.
    """
    absent = [name for name in Event.__struct_fields__ if name not in fields]
    defaults = {"line": 0, "seen": UNKNOWN}
    columns: list[Any] = [(name, _TYPES.get(name, Any)) for name in fields]
    columns += [(name, Any, defaults.get(name)) for name in absent]
    return msgspec.defstruct("EdnEvent", columns, array_like=True, gc=False)
