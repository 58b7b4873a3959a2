"""The fastest path for EDN: if all lines have the same layout, text substitution turns them into JSON.

``{:type :ok, :f :read, :value [1 nil], :process 3}`` becomes ``["ok","read",[1,null],3]``. If a line has another layout, or
holds anything but integers, ``nil``, vectors and transaction steps, JSON decoding fails and a slower parser takes over.
"""

import re
from typing import Any, Literal, Self, cast

import msgspec

from harness.checkers.linearizability.history import UNKNOWN
from harness.histories.events import Event, FunctionNames
from harness.histories.frozen_types import Frozen

_FIELD = re.compile(r"(:[\w.-]+) (:?)(\[[^\"{}]*?\](?=[,} ]+(?::|$))|[^\s,\[\]{}\"]+)")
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
    """The separators and field names of a line. ``exchanges`` lists the text replacements as (EDN, JSON)."""

    def __init__(self, exchanges: list[tuple[str, str]], fields: list[str]) -> None:
        self.replacements = exchanges
        absent = [name for name in Event.__struct_fields__ if name not in fields]
        defaults = {"line": 0, "seen": UNKNOWN}
        struct = msgspec.defstruct(
            "EdnEvent",
            [(name, _TYPES.get(name, Any)) for name in fields] + [(name, Any, defaults.get(name)) for name in absent],
            array_like=True,
            gc=False,
        )
        self.decoder = msgspec.json.Decoder(struct)
        self.fits = re.compile("".join(rf"{re.escape(edn)}:?[^,\"{{}}]*+" for edn, _ in exchanges[:-1]) + r"\}$").match
        """Whether a line may have this layout."""

    @classmethod
    def of(cls, line: str, key_field: str | None) -> Self | None:
        """Infer the layout from a line that holds one event. Returns None if text substitution cannot convert the line."""
        if line[:1] != "{" or line[-1:] != "}" or '"' in line:
            return None
        names = {f":{name}": name for name in ("type", "f", "process", "value", "time", "index")}
        names[f":{key_field or 'key'}"] = "key"
        replacements: list[tuple[str, str]] = []
        fields: list[str] = []
        at, quote = 0, ""
        for found in _FIELD.finditer(line):
            between = line[at : found.start(3)]
            if found.start() - at > 2 or (at and found.start() == at) or between in dict(replacements):
                return None
            opening_quote = '"' if found[2] else ""
            replacements.append((between, f"{quote},{opening_quote}" if at else f"[{opening_quote}"))
            fields.append(names.get(found[1], f"other_{len(fields)}"))
            at, quote = found.end(), opening_quote
        if line[at:] != "}" or not {"type", "f", "process", "value"} <= set(fields) or len(set(fields)) < len(fields):
            return None
        keywords = {name for name, (_, json) in zip(fields, replacements, strict=True) if json.endswith('"')}
        if not {"type", "f"} <= keywords or "value" in keywords:
            return None
        return cls([*replacements, ("}\n", f"{quote}]\n")], fields)

    def events(self, text: str, names: FunctionNames) -> list[Event] | None:
        """Parse ``text``, which consists of whole lines, into events. Returns None if any line has a different layout."""
        if '"' in text or "\\" in text:
            return None
        text += "" if text.endswith("\n") else "\n"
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
