"""Explain a violated isolation level: the transactions of the shortest cycle, and why each precedes the next."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Any

from harness.checkers.linearizability.explain import at as time_told
from harness.checkers.linearizability.history import Op, show_value
from harness.checkers.transactions.cycles import Cycle
from harness.checkers.transactions.graph import NEXT, PROCESS, RW, TIME, WR, WW
from harness.checkers.transactions.levels import LEVELS, Judgement, Level
from harness.checkers.transactions.observed import Key, Oddity, steps_of

MEANS = {
    "G0": "write cycle: transactions overwrote each other in both directions",
    "G1a": "aborted read: a transaction read a value that an aborted transaction wrote",
    "G1b": "intermediate read: a transaction read a value that its writer overwrote before committing",
    "G1c": "circular information flow: transactions read or overwrote each other's writes in a cycle",
    "G-single": "read skew: a transaction observed some effects of another transaction but missed one of its writes",
    "G-nonadjacent": "transactions missed writes of others whose effects they had observed",
    "G2-item": "write skew: each of several transactions missed a write of the next one",
    "phantom": "a transaction read a value that nobody wrote",
    "internal": "a read contradicts an earlier read or write of the same transaction",
    "incompatible-order": "two reads of an append-only list disagree about its order",
    "duplicate-elements": "a value that was appended once appears twice in a list",
    "own-order": "the appends of one transaction appear out of order",
    "future-read": "a transaction read a value that it wrote only later",
    "lost-update": "lost update: two transactions read the same version of a key, and both overwrote it",
    "no-write-order": "no order of the writes explains what was read",
}
"""What each anomaly means. The suffix ``-process`` or ``-realtime`` marks a cycle that involves real-time order."""


def meaning(name: str, edges: int = 2) -> str:
    """What an anomaly means, in a sentence. ``edges``: the length of its cycle."""
    plain = name.removesuffix("-realtime").removesuffix("-process")
    if plain == name:
        return MEANS[name]
    if edges > 2:  # then the transaction that missed a write may have begun before that write
        return "the values that were read imply an order of transactions that contradicts real time"
    if plain == "G2-item" or plain.startswith("G-"):
        return "stale read: a transaction missed a write that had completed before it began"
    return "a transaction took effect before another one that had completed before it began"


def broken_told(judgement: Judgement) -> str:
    """The violated levels, such as ``not strict serializable or serializable``; empty if none."""
    broken = [str(level) for level in reversed(LEVELS) if judgement.holds[level] is False]
    return f"not {_listed(broken, 'or')}" if broken else ""


def levels_told(judgement: Judgement) -> str:
    """Which levels are broken, and which hold: ``not strict serializable; serializable holds``."""
    told = broken_told(judgement)
    kept = next((level for level in reversed(LEVELS) if judgement.holds[level] is not False), None)
    if kept is None:
        return told
    sure = "holds" if judgement.holds[kept] else "is undecided"
    return f"{told}; {kept} {sure}" if told else f"{kept} {sure}"


def _listed(words: list[str], last: str) -> str:
    return words[0] if len(words) == 1 else f"{', '.join(words[:-1])} {last} {words[-1]}"


def operations(judgement: Judgement, level: Level) -> list[Op]:
    """The transactions that break a level, T1 first."""
    return [judgement.found.observed.ops[number] for number in judgement.broken_by[level].transactions]


def reasons(judgement: Judgement, level: Level, in_ns: bool) -> list[str]:
    """Why a level is violated: a sentence for each edge of the cycle, or for the anomaly."""
    reason = judgement.broken_by[level]
    if isinstance(reason, Oddity):
        names = " and ".join(f"T{at}" for at in range(1, len(reason.transactions) + 1))
        if reason.name != "no-write-order":
            return [f"{names}: {reason.because}"]
        return [_legend(judgement, reason), *reason.because.split("; ")]
    count = len(reason.transactions)
    told = [_legend(judgement, reason)]
    for at, kind in enumerate(reason.kinds):
        after = (at + 1) % count
        why = _edge(judgement, reason.transactions[at], kind, reason.transactions[after], in_ns)
        told.append(f"T{at + 1} comes before T{after + 1}: {why.format(a=f'T{at + 1}', b=f'T{after + 1}')}")
    told.append("these dependencies form a cycle, so no order satisfies them")
    return told


def _legend(judgement: Judgement, reason: Cycle | Oddity) -> str:
    ops = judgement.found.observed.ops
    return ", ".join(f"T{at + 1} is operation {ops[number].index}" for at, number in enumerate(reason.transactions))


def _edge(judgement: Judgement, before: int, kind: int, after: int, in_ns: bool) -> str:
    ops, keys = judgement.found.observed.ops, judgement.found.observed.keys
    if kind in (PROCESS, TIME):
        end, begin = (time_told(time, in_ns) for time in (ops[before].ret, ops[after].call))
        client = ", both of one client" if kind == PROCESS else ""
        return f"{{a}} returned at {end}, {{b}} was called at {begin}{client}"
    names = dict.fromkeys(step[1] for step in steps_of(ops[before]))
    for name in names:
        key = keys[name]
        for told in (_written(key, before, after), _seen(key, before, after), _missed(key, before, after)):
            if told and told[0] == kind:
                return told[1]
        if kind == NEXT and before in key.final and after in key.final:
            return f"{{a}} read and overwrote {_value(name)} before {{b}} wrote to it"
    return "the reads imply this order"


def _written(key: Key, before: int, after: int) -> tuple[int, str] | None:
    if before not in key.final or after not in key.final:
        return None
    name = _value(key.name)
    if not key.is_list:
        return WW, f"{{b}} had read {_value(key.final[before])}, which {{a}} wrote, from {name} and replaced it"
    longest = _longest(key)
    for one, two in pairwise(longest):
        if key.writer.get(one) == before and key.writer.get(two) == after:
            return WW, f"{{b}} appended {_value(two)} to {name} directly after {_value(one)}"
    if longest and key.writer.get(longest[-1]) == before and key.final[after] not in longest:
        return WW, f"{{b}} appended {_value(key.final[after])} to {name}, after {_value(longest[-1])} of {{a}}"
    return None


def _seen(key: Key, before: int, after: int) -> tuple[int, str] | None:
    for version in _reads(key, after):
        value = version[-1] if key.is_list and version else version
        if value is not None and value != () and key.writer.get(value) == before:
            return WR, f"{{b}} read {_value(value)} from {_value(key.name)}, which {{a}} wrote"
    return None


def _missed(key: Key, before: int, after: int) -> tuple[int, str] | None:
    if after not in key.final:
        return None
    for version in _reads(key, before):
        if key.is_list:
            missing = [
                value for value, writer in key.writer.items() if writer == after and value not in (version or ())
            ]
        else:
            missing = [key.final[after]] if key.final[after] != version else []
        if missing:
            return RW, f"{{a}} read {_value(version)} from {_value(key.name)}, without {_value(missing[0])} of {{b}}"
    return None


def _reads(key: Key, number: int) -> Iterator[Any]:
    return (version for reader, version in key.reads if reader == number)


def _longest(key: Key) -> tuple[Any, ...]:
    return max((version or () for _, version in (*key.reads, *key.shown)), key=len, default=())


def _value(value: Any) -> str:
    return show_value(value).replace("{", "{{").replace("}", "}}")


def sentence(judgement: Judgement, level: Level) -> str:
    reason = judgement.broken_by[level]
    name = reason.name
    if isinstance(reason, Cycle):
        way = " → ".join(f"T{at + 1}" for at in (*range(len(reason.transactions)), 0))
        return f"{levels_told(judgement)}: {meaning(name, len(reason.kinds))} ({name}: {way})"
    return f"{levels_told(judgement)}: {meaning(name)} ({name}, {_value(reason.key)})"
