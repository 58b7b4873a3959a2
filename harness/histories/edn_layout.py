"""The fastest path for EDN: if all lines have the same layout, text substitution turns them into JSON.

``{:type :ok, :f :read, :value [1 nil], :process 3}`` becomes ``["ok","read",[1,null],3]``. If a line has another layout, or
holds anything but integers, ``nil``, vectors and transaction steps, JSON decoding fails and a slower parser takes over.
"""

from __future__ import annotations

import re
from typing import Any, Literal, cast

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
    """The separators and field names of a line."""

    def __init__(self, exchanges: list[tuple[str, str]], fields: list[str]) -> None:
        self.exchanges = exchanges
        rest = [name for name in Event.__struct_fields__ if name not in fields]
        defaults = {"line": 0, "seen": UNKNOWN}
        struct = msgspec.defstruct(
            "EdnEvent",
            [(name, _TYPES.get(name, Any)) for name in fields] + [(name, Any, defaults.get(name)) for name in rest],
            array_like=True,
            gc=False,
        )
        self.decoder = msgspec.json.Decoder(struct)
        self.fits = re.compile("".join(rf"{re.escape(edn)}:?[^,\"{{}}]*+" for edn, _ in exchanges[:-1]) + r"\}$").match
        """Whether a line may have this layout."""

    @classmethod
    def of(cls, line: str, key_field: str | None) -> Layout | None:
        """The layout of a line with one event; None if it is not simple enough."""
        if line[:1] != "{" or line[-1:] != "}" or '"' in line:
            return None
        names = {f":{name}": name for name in ("type", "f", "process", "value", "time", "index")}
        names[f":{key_field or 'key'}"] = "key"
        exchanges: list[tuple[str, str]] = []
        fields: list[str] = []
        at, quote = 0, ""
        for found in _FIELD.finditer(line):
            between = line[at : found.start(3)]
            if found.start() - at > 2 or (at and found.start() == at) or between in dict(exchanges):
                return None
            word = '"' if found[2] else ""
            exchanges.append((between, f"{quote},{word}" if at else f"[{word}"))
            fields.append(names.get(found[1], f"other_{len(fields)}"))
            at, quote = found.end(), word
        if line[at:] != "}" or not {"type", "f", "process", "value"} <= set(fields) or len(set(fields)) < len(fields):
            return None
        if exchanges[fields.index("type")][1][-1] != '"' or exchanges[fields.index("f")][1][-1] != '"':
            return None
        if exchanges[fields.index("value")][1][-1] == '"':
            return None
        return cls([*exchanges, ("}\n", f"{quote}]\n")], fields)

    def events(self, text: str, names: FunctionNames) -> list[Event] | None:
        """The events of complete lines; None if any line has another layout."""
        if '"' in text or "\\" in text:
            return None
        lines = text.count("\n")
        if not text.endswith("\n"):
            text, lines = text + "\n", lines + 1
        for edn, json in self.exchanges:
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
        for written in {event.f for event in events}:
            if names[written] != written:
                for event in events:
                    event.f = names[event.f]
                break
        return events
