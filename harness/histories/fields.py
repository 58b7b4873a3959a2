"""Which field of a record means what: ``client``, ``op``, ``start_ms``, … as home-made harnesses name them.

A record is an *event* (an invocation or a completion, told apart by its ``type``), or a whole *operation* with its call and
its return. Names count without case, ``_``, ``-``, spaces and units; ``--fields start=begun,op=what`` names those that cannot
be guessed. Records within records are laid out flat before (``unfolded.py``).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

import msgspec

from harness.histories.events import tidy
from harness.histories.times import UNITS, is_time

_CALL = "start begin invoke invocation call request sent"
_RETURN = "end finish complete completion stop return response received"


def _moments(words: str) -> str:
    """``start`` -> ``startat starttime … start started``: names of a moment; the plainest last, which may mean an answer."""
    stems = words.split()
    past = [f"{word}d" if word.endswith("e") else f"{word}ed" for word in stems]
    return " ".join([name + end for end in ("at", "time", "timestamp", "ts", "on", "") for name in [*stems, *past]])


_ANSWERS = " ".join(
    ["result output out response res answer returned"]
    + [
        word + end
        for end in ("value", "val")
        for word in ["return", "returned", "read", "result", "output", "response", "observed", "actual"]
    ]
)


ROLES: dict[str, str] = {
    "process": "process client clientid processid proc thread threadid worker workerid session sessionid caller clientname "
    "p pid",
    "type": "type event eventtype phase stage kind action",
    "f": "f op operation function func fn method action command cmd kind optype operationtype opname name request verb type "
    "call",
    "call": f"{_moments(_CALL)} tstart timestart t0 callat invokedat from",
    "ret": f"{_moments(_RETURN)} ret tend timeend t1 done stopped",
    "key": "key k register object item variable var topic account queue lock lockname",
    "value": "value val v arg args argument arguments input in data payload written param params newvalue "
    "txn transaction ops operations steps mops events",
    "result": f"{_ANSWERS} reply got observed read balances return ret",
    "time": "time timestamp ts at timens datetime date clock when @timestamp t",
    "index": "index idx seq sequence position opindex",
    "duration": "duration latency elapsed took durationtime rtt",
    "ok": "ok success succeeded successful status outcome state completedok httpstatus httpstatuscode statuscode httpcode",
    "error": "error err exception failure errormessage failed",
    "applied": "applied swapped",
    "seen": "seen found actual current previous prev",
    "expected": "expected expect compare old oldvalue oldval from",
    "new": "new newval swap desired to",
    "id": "id opid operationid requestid callid",
}
"""Role -> names that a field in it goes by, the most telling first. Beside an ``end``, a ``return`` is the answer."""
SPELLED = {name: role for role, names in ROLES.items() for name in [role, *names.split()]} | {
    "op": "f",
    "start": "call",
}
"""What ``--fields`` takes on its left side."""
TIMES = ("time", "call", "ret", "duration")
_UNIT = re.compile(rf"(?<=[a-z\d])[\s_.(\[-]+({'|'.join(UNITS)})[)\]]?$", re.IGNORECASE)
_CAMEL_UNIT = re.compile(r"(?<=[a-z\d])(Ns|Us|Ms|Nanos|Micros|Millis|Seconds|Nanoseconds|Microseconds|Milliseconds)$")


_ALSO_ANSWERS = frozenset(
    {"return", "ret", "returned", "received", "response", "request", "requested", "sent", "from", "done"}
)
"""Names of moments that may as well stand for what was asked or answered."""


class Fields(msgspec.Struct):
    """Role -> name of the field, for the records of one file."""

    names: dict[str, str]
    units: dict[str, int]
    """Of times: nanoseconds in one of their units, where the name tells it."""

    @property
    def whole_operations(self) -> bool:
        """Whether a record holds a call and its return, or one of them and how long it took."""
        return len(self.names.keys() & {"call", "ret", "duration"}) >= 2


def plain(name: Any) -> str:
    """``Start Time`` and ``:start-time`` -> ``starttime``"""
    return re.sub(r"[\s_:./()\[\]-]", "", tidy(name)).lower()


def without_unit(name: Any) -> tuple[str, int | None]:
    """``start_ms`` -> ``start`` and 1,000,000"""
    text = str(name).strip()
    found = _UNIT.search(text) or _CAMEL_UNIT.search(text)
    if found is None:
        return plain(text), None
    return plain(text[: found.start()]), UNITS[found[1].lower()]


def told_fields(rows: Sequence[Mapping[str, Any]], given: Mapping[str, str] | None = None) -> Fields:
    """What the fields of these records mean, by their names and what stands in them.

    ``given``: role -> name, as the user says. Raises ValueError for a role or a field that does not exist.
    """
    columns = list(dict.fromkeys(name for row in rows for name in row))
    names: dict[str, str] = {}
    units: dict[str, int] = {}
    for spelled, column in (given or {}).items():
        role = SPELLED.get(without_unit(spelled)[0])
        if role is None:
            raise ValueError(f"--fields {spelled}={column}: no such role; there are {', '.join(ROLES)}")
        match = next((name for name in columns if name == column or plain(name) == plain(column)), None)
        if match is None:
            raise ValueError(f"--fields {spelled}={column}: no such field; there are {', '.join(map(str, columns))}")
        names[role] = match
        unit = without_unit(spelled)[1] or without_unit(match)[1]
        if unit is not None:
            units[role] = unit
    free = [name for name in columns if name not in names.values()]
    read = {name: without_unit(name) for name in free}
    for role, spellings in ROLES.items():
        if role in names:
            continue
        for spelling in spellings.split():
            found = next((name for name in free if spelling in (read[name][0], plain(name))), None)
            if found is None or not _fits(role, found, rows, names):
                continue
            names[role] = found
            free.remove(found)
            if read[found][1] is not None and role in TIMES:
                units[role] = read[found][1] or 1
            break
    if {"call", "ret", "duration"} <= names.keys() and "result" not in names and plain(names["ret"]) in _ALSO_ANSWERS:
        names["result"] = names.pop("ret")  # when it ended is told by how long it took
        units.pop("ret", None)
    return Fields(names, units)


_KNOWN_TO_US = frozenset({"node", "intended_ns"})
"""Fields of our own format that no verdict needs."""


def note_unused(fields: Fields, rows: Iterable[Mapping[str, Any]], note: Callable[[str], None]) -> None:
    """Tell the fields that hold something and are left out of account, as those may be that nobody could tell."""
    used = {*fields.names.values(), *_KNOWN_TO_US}
    unused = list(
        dict.fromkeys(str(name) for row in rows for name in row if name not in used and row[name] not in (None, ""))
    )
    if unused:
        note(f"not used: {', '.join(unused[:8])}{', …' if len(unused) > 8 else ''} (--fields tells what a field is)")


EVENT_TYPES: dict[str, str] = {
    name: type_
    for type_, names in {
        "invoke": "invoke invocation invoked call called start started begin request req ask asked issue",
        "ok": "ok return returned end ended finish finished complete completed completion response resp reply done success",
        "fail": "fail failed failure rejected refused aborted abort",
        "info": "info unknown timeout timedout crash crashed indeterminate maybe ambiguous error unavailable deadlineexceeded "
        "cancelled canceled disconnected lost noresponse noanswer",
    }.items()
    for name in names.split()
}
"""Type of an event as it may be written -> as Jepsen writes it. An error leaves open whether the operation happened."""


def _fits(role: str, column: str, rows: Sequence[Mapping[str, Any]], names: Mapping[str, str]) -> bool:
    """Whether what stands in a column fits the role that its name suggests."""
    values = [row[column] for row in rows if row.get(column) not in (None, "")]
    if role == "type":
        written = {plain(value) for value in values}
        return bool(written) and written <= EVENT_TYPES.keys() and "invoke" in {EVENT_TYPES[name] for name in written}
    if role == "f":
        return bool(values) and all(isinstance(value, (str, int)) for value in values)
    if role in ("call", "ret", "time"):
        if plain(column) in _ALSO_ANSWERS:
            empty = not values and plain(column) not in ("return", "ret")
            return not empty and all(is_time(value) for value in values[:100])
        return not any(isinstance(value, (bool, Mapping, list, tuple)) for value in values)
    if role == "ok":
        return not any(isinstance(value, (Mapping, list, tuple)) for value in values)
    return True


def parse_pairs(texts: Iterable[str], option: str) -> dict[str, str]:
    """``a=b,c=d`` -> a map. Raises ValueError."""
    found: dict[str, str] = {}
    for text in texts:
        for pair in filter(None, map(str.strip, text.split(","))):
            left, equals, right = pair.partition("=")
            if not equals or not left.strip() or not right.strip():
                raise ValueError(f"{option} {pair}: expected NAME=OTHER, such as {option} start=call_ms,op=kind")
            found[left.strip()] = right.strip()
    return found
