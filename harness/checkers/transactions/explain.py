"""Explain a violated isolation level: the transactions of the shortest cycle, and why each precedes the next."""

from collections.abc import Iterator
from itertools import pairwise
from typing import Any

from harness.checkers.linearizability.explain import format_time
from harness.checkers.linearizability.history import Op, show_value
from harness.checkers.recording import listed
from harness.checkers.transactions.cycles import Cycle
from harness.checkers.transactions.graph import NEXT, PROCESS, RW, TIME, WR, WW
from harness.checkers.transactions.levels import LEVELS, Level, LevelResults
from harness.checkers.transactions.observed import Anomaly, Key, steps_of

MEANINGS = {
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
        return MEANINGS[name]
    if edges > 2:  # then the transaction that missed a write may have begun before that write
        return "the values that were read imply an order of transactions that contradicts real time"
    if plain == "G2-item" or plain.startswith("G-"):
        return "stale read: a transaction missed a write that had completed before it began"
    return "a transaction took effect before another one that had completed before it began"


def describe_violated(judgement: LevelResults) -> str:
    """The violated levels, such as ``not strict serializable or serializable``; empty if none."""
    broken = [str(level) for level in reversed(LEVELS) if judgement.holds[level] is False]
    return f"not {listed(broken, 'or')}" if broken else ""


def describe_levels(judgement: LevelResults) -> str:
    """Say which levels are violated and which hold: ``not strict serializable; serializable holds``."""
    violated = describe_violated(judgement)
    strongest = next((level for level in reversed(LEVELS) if judgement.holds[level] is not False), None)
    if strongest is None:
        return violated
    status = "holds" if judgement.holds[strongest] else "is undecided"
    return f"{violated}; {strongest} {status}" if violated else f"{strongest} {status}"


def operations(judgement: LevelResults, level: Level) -> list[Op]:
    """The transactions that break a level, T1 first."""
    return [judgement.found.observed.ops[number] for number in judgement.broken_by[level].transactions]


def reasons(judgement: LevelResults, level: Level, in_ns: bool) -> list[str]:
    """Why a level is violated: a sentence for each edge of the cycle, or for the anomaly."""
    reason = judgement.broken_by[level]
    if isinstance(reason, Anomaly):
        names = " and ".join(f"T{at}" for at in range(1, len(reason.transactions) + 1))
        if reason.name != "no-write-order":
            return [f"{names}: {reason.because}"]
        return [_legend(judgement, reason), *reason.because.split("; ")]
    count = len(reason.transactions)
    lines = [_legend(judgement, reason)]
    for at, kind in enumerate(reason.kinds):
        after = (at + 1) % count
        why = _describe_edge(judgement, reason.transactions[at], kind, reason.transactions[after], in_ns)
        lines.append(f"T{at + 1} comes before T{after + 1}: {why.format(a=f'T{at + 1}', b=f'T{after + 1}')}")
    lines.append("these dependencies form a cycle, so no order satisfies them")
    return lines


def _legend(judgement: LevelResults, reason: Cycle | Anomaly) -> str:
    ops = judgement.found.observed.ops
    return ", ".join(f"T{at + 1} is operation {ops[number].index}" for at, number in enumerate(reason.transactions))


def _describe_edge(judgement: LevelResults, before: int, kind: int, after: int, in_ns: bool) -> str:
    ops, keys = judgement.found.observed.ops, judgement.found.observed.keys
    if kind in (PROCESS, TIME):
        end, begin = (format_time(time, in_ns) for time in (ops[before].ret, ops[after].call))
        client = ", both of one client" if kind == PROCESS else ""
        return f"{{a}} returned at {end}, {{b}} was called at {begin}{client}"
    names = dict.fromkeys(step[1] for step in steps_of(ops[before]))
    for name in names:
        key = keys[name]
        for description in (
            _describe_ww(key, before, after),
            _describe_wr(key, before, after),
            _describe_rw(key, before, after),
        ):
            if description and description[0] == kind:
                return description[1]
        if kind == NEXT and before in key.final and after in key.final:
            return f"{{a}} read and overwrote {_escaped(name)} before {{b}} wrote to it"
    return "the reads imply this order"


def _describe_ww(key: Key, before: int, after: int) -> tuple[int, str] | None:
    if before not in key.final or after not in key.final:
        return None
    name = _escaped(key.name)
    if not key.is_list:
        return WW, f"{{b}} had read {_escaped(key.final[before])}, which {{a}} wrote, from {name} and replaced it"
    longest = _longest(key)
    for one, two in pairwise(longest):
        if key.writer.get(one) == before and key.writer.get(two) == after:
            return WW, f"{{b}} appended {_escaped(two)} to {name} directly after {_escaped(one)}"
    if longest and key.writer.get(longest[-1]) == before and key.final[after] not in longest:
        return WW, f"{{b}} appended {_escaped(key.final[after])} to {name}, after {_escaped(longest[-1])} of {{a}}"
    return None


def _describe_wr(key: Key, before: int, after: int) -> tuple[int, str] | None:
    for version in _reads(key, after):
        value = version[-1] if key.is_list and version else version
        if value is not None and value != () and key.writer.get(value) == before:
            return WR, f"{{b}} read {_escaped(value)} from {_escaped(key.name)}, which {{a}} wrote"
    return None


def _describe_rw(key: Key, before: int, after: int) -> tuple[int, str] | None:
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
            return (
                RW,
                f"{{a}} read {_escaped(version)} from {_escaped(key.name)}, without {_escaped(missing[0])} of {{b}}",
            )
    return None


def _reads(key: Key, number: int) -> Iterator[Any]:
    return (version for reader, version in key.reads if reader == number)


def _longest(key: Key) -> tuple[Any, ...]:
    return max((version or () for _, version in (*key.reads, *key.shown)), key=len, default=())


def _escaped(value: Any) -> str:
    return show_value(value).replace("{", "{{").replace("}", "}}")


def sentence(judgement: LevelResults, level: Level) -> str:
    reason = judgement.broken_by[level]
    name = reason.name
    if isinstance(reason, Cycle):
        path = " → ".join(f"T{at + 1}" for at in (*range(len(reason.transactions)), 0))
        return f"{describe_levels(judgement)}: {meaning(name, len(reason.kinds))} ({name}: {path})"
    return f"{describe_levels(judgement)}: {meaning(name)} ({name}, {_escaped(reason.key)})"
