"""The *roles* that a field of a record can have, such as process, key or call time, and the usual names of each.

A record is either an *event* (an invocation or a completion, distinguished by its ``type``) or a whole *operation* with
its call and return. Names are compared without case, separators and units. A nested field is named by its path,
``result.error`` (see ``flatten``). ``field_inference`` assigns the roles for one file, and ``unknown_fields``
decides whether a field without a role may be ignored.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from functools import lru_cache
from typing import Any

import msgspec

from harness.foreign.histories.events import strip_invisible
from harness.foreign.histories.times import UNITS

_CALL = "start begin invoke invocation call request sent"
_RETURN = "end finish complete completion stop return response received"


def _timestamp_names(words: str) -> str:
    """Timestamp names: ``start`` -> ``startat starttime … start started``. The most ambiguous come last."""
    stems = words.split()
    past = [f"{word}d" if word.endswith("e") else f"{word}ed" for word in stems]
    endings = ("at", "time", "timestamp", "ts", "on", "")
    return " ".join(name + ending for ending in endings for name in stems + past)


_RESULT_NAMES = (
    "result output out response res answer returned "
    "returnvalue returnedvalue readvalue resultvalue outputvalue responsevalue observedvalue actualvalue "
    "returnval returnedval readval resultval outputval responseval observedval actualval"
)


ROLES: dict[str, str] = {
    "process": "process client clientid processid proc thread threadid worker workerid "
    "session sessionid caller clientname "
    "p pid",
    "type": "type event eventtype phase stage kind action",
    "f": "f op operation function func fn method action command cmd kind "
    "optype operationtype opname name request verb type "
    "call",
    "call": f"{_timestamp_names(_CALL)} tstart timestart t0 callat invokedat from",
    "ret": f"{_timestamp_names(_RETURN)} ret tend timeend t1 done stopped",
    "key": "key k register object item variable var topic account queue lock lockname",
    "value": "value val v arg args argument arguments input in data payload written param params newvalue "
    "txn transaction ops operations steps mops events",
    "result": f"{_RESULT_NAMES} reply got observed read balances return ret",
    "time": "time timestamp ts at timens datetime date clock when @timestamp t",
    "index": "index idx seq sequence position opindex",
    "duration": "duration latency elapsed took durationtime rtt",
    "ok": "ok success succeeded successful status outcome state completedok "
    "httpstatus httpstatuscode statuscode httpcode",
    "error": "error err exception failure errormessage errormsg errorcode errno failed timedout",
    "applied": "applied swapped committed",
    "found": "found exists",
    "seen": "seen found actual current previous prev actualvalue currentvalue prevvalue previousvalue",
    "expected": "expected expect expectedvalue compare old oldvalue oldval from",
    "new": "new newval swap desired to",
    "id": "id opid operationid requestid callid",
}
"""Each role's field names, least ambiguous first.

If a record has both ``end`` and ``return``, ``return`` is the result.
"""
ROLE_BY_NAME = {name: role for role, names in ROLES.items() for name in [role, *names.split()]} | {
    "start": "call",
    "found": "found",
    "op": "f",
}
"""Maps a field name to its role. In ``--fields ROLE=FIELD``, any of these names can be written as ROLE."""
REPLIES = frozenset(
    {"output", "out", "response", "result", "reply", "resp", "res", "answer", "return", "ret", "outcome"}
)
"""Names of a nested record that holds the reply."""
ROLES_IN_REPLY = {
    "result": f"value val v data values {_RESULT_NAMES}",
    "ok": f"{ROLES['ok']} type kind",
    "ret": "time timestamp ts at",
} | {role: ROLES[role] for role in ("error", "applied", "found", "seen", "duration")}
"""The roles that a field inside a reply can have."""
_CONTEXT = re.compile(
    r"(mod|create|raft|log|commit|cluster|member)?"
    r"(node|server|host|hostname|replica|endpoint|addr|address|peer|leader|target|port|url|region|zone|dc|shard"
    r"|partition|attempt|retry|retries|redirect|term|epoch|revision|rev|version|lsn|offset|slot|ttl|size|bytes|seed"
    r"|run|test|trace|span|level|model|logger|tag|label|comment|note|final|intended|consistency|debug|uuid|inreplyto)"
    r"s?(id|name|count|no|index)?"
    r"|(cluster|member|msg|message|req|request|op|txn|tx|correlation|client|thread|session)?id|(log|commit|raft)index"
)
"""Names of fields that say where and how an operation ran, and never what it returned."""
IGNORE = "ignore"
TIMES = ("time", "call", "ret", "duration")
_UNIT = re.compile(rf"(?<=[a-z\d])[\s_.(\[-]+({'|'.join(UNITS)})[)\]]?$", re.IGNORECASE)
_CAMEL_UNIT = re.compile(r"(?<=[a-z\d])(Ns|Us|Ms|Nanos|Micros|Millis|Seconds|Nanoseconds|Microseconds|Milliseconds)$")


AMBIGUOUS_TIME_NAMES = frozenset(
    {"return", "ret", "returned", "received", "response", "request", "requested", "sent", "from", "done"}
)
"""Timestamp names that may also mean an argument or a result."""


_TYPE_SPELLINGS = {
    "invoke": "invoke invocation invoked call called start started begin request req ask asked issue",
    "ok": "ok return returned end ended finish finished complete completed completion response resp reply done success",
    "fail": "fail failed failure rejected refused aborted abort",
    "info": "info unknown timeout timedout crash crashed indeterminate maybe ambiguous error unavailable "
    "deadlineexceeded cancelled canceled disconnected lost noresponse noanswer",
}
EVENT_TYPES: dict[str, str] = {name: type_ for type_, names in _TYPE_SPELLINGS.items() for name in names.split()}
"""Maps an event type in the file to Jepsen's type.

Errors map to ``info``, since the operation may have taken effect.
"""


class Fields(msgspec.Struct):
    """Says which field has which role in the records of one file. ``names`` maps each role to its main field."""

    names: dict[str, str]
    units: dict[str, int]
    """Nanoseconds per unit, for each time role whose field name includes a unit (such as ``start_ms``)."""
    more: dict[str, list[str]] = {}
    """For each role, any additional fields that have it. Fields that the user ignores have the role ``ignore``."""

    def assign(self, role: str, name: str) -> None:
        """The first field that gets a role becomes its main field."""
        if role not in self.names:
            self.names[role] = name
        elif self.names[role] != name:
            self.more.setdefault(role, []).append(name)

    def all(self, role: str) -> list[str]:
        return [self.names[role], *self.more.get(role, ())] if role in self.names else []

    def get(self, row: Mapping[str, Any], role: str) -> Any:
        """The first value other than None among the row's fields that have this role."""
        value = row.get(self.names.get(role, ""))
        if value is None and role in self.more:
            return next((row[name] for name in self.more[role] if row.get(name) is not None), None)
        return value

    def unknown(self, rows: Iterable[Mapping[str, Any]]) -> list[str]:
        """The non-empty fields without a role."""
        known = self.assigned()
        filled = dict.fromkeys(name for row in rows for name in row if row[name] not in (None, ""))
        return [name for name in filled if name not in known]

    def assigned(self) -> set[str]:
        return set(self.names.values()).union(*self.more.values())

    @property
    def whole_operations(self) -> bool:
        """Whether a record has both call and return times, or one of them and a duration."""
        return len(self.names.keys() & {"call", "ret", "duration"}) >= 2


@lru_cache(maxsize=4096)
def _normalized(name: str) -> str:
    return re.sub(r"[\s_:./()\[\]?-]", "", strip_invisible(name)).lower()


def normalize_name(name: Any) -> str:
    """``Start Time`` and ``:start-time`` -> ``starttime``"""
    return _normalized(str(name))


def without_unit(name: Any) -> tuple[str, int | None]:
    """``start_ms`` -> ``start`` and 1,000,000"""
    text = str(name).strip()
    match = _UNIT.search(text) or _CAMEL_UNIT.search(text)
    if match is None:
        return normalize_name(text), None
    return normalize_name(text[: match.start()]), UNITS[match[1].lower()]


@lru_cache(maxsize=4096)
def leaf(name: Any) -> str:
    """``args.Key`` -> ``key``"""
    _, _, last_part = str(name).rpartition(".")
    word, _ = without_unit(last_part)
    return word


def is_context(name: str) -> bool:
    """Whether the name alone shows that the field is metadata (a time, an id, a host), not a value or an outcome."""
    word = leaf(name)
    measured = ROLE_BY_NAME.get(word) in (*TIMES, "process", "index", "id") and word not in AMBIGUOUS_TIME_NAMES
    _, unit = without_unit(name)
    return measured or unit is not None or _CONTEXT.fullmatch(word) is not None


_NATIVE_EXTRAS = frozenset({"node", "intended_ns"})
"""Fields of the native format that no verdict needs."""


def note_unused(fields: Fields, rows: Iterable[Mapping[str, Any]], note: Callable[[str], None]) -> None:
    """Add a note that lists the non-empty fields that have no role, or lose it to another, and are therefore ignored."""
    if "value" in fields.more:
        rows = list(rows)
        _note_competing_values(fields.all("value"), rows, note)
    unused = [str(name) for name in fields.unknown(rows) if name not in _NATIVE_EXTRAS]
    if unused:
        more = ", …" if len(unused) > 8 else ""
        note(f"not used: {', '.join(unused[:8])}{more} (use --fields to say what a field means)")


def _note_competing_values(names: list[str], rows: Iterable[Mapping[str, Any]], note: Callable[[str], None]) -> None:
    for row in rows:
        filled = [name for name in names if row.get(name) not in (None, "")]
        if ignored := [name for name in filled if row[name] != row[filled[0]]]:
            note(f"not used beside {filled[0]}: {', '.join(ignored)} (put several arguments into one list or object)")
            return


def parse_pairs(texts: Iterable[str], option: str) -> dict[str, str]:
    """Parse ``a=b,c=d`` into a dict. In ``--fields``, the fields of a repeated role are joined by ``+``.

    Raises ValueError.
    """
    pairs: dict[str, str] = {}
    for pair in filter(None, map(str.strip, ",".join(texts).split(","))):
        left, _, right = map(str.strip, pair.partition("="))
        if not left or not right:
            raise ValueError(f"{option} {pair}: expected NAME=OTHER, such as {option} start=call_ms,op=kind")
        if left not in pairs:
            pairs[left] = right
        elif option == "--fields":
            pairs[left] += f"+{right}"
        elif pairs[left] != right:
            raise ValueError(f"{option}: {left} is given twice, as {pairs[left]} and as {right}")
    return pairs
