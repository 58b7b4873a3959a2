"""Finds wrong answers caused by the fault ``rot``,
which corrupts an entry in a node's memory that a client may then read.

Such an answer is not a protocol bug. It is excused only if all of this holds:

* it came from the damaged agent, after the damage;
* the agreed log, replayed with the same damage applied after the same slot, gives exactly this answer;
* replaying the log without the damage gives a different answer.

Any other wrong answer remains a violation. That the damage is noticed in time is checked by ``oracles/checksums.py``.
"""

from collections.abc import Iterator
from typing import Any

from harness.checkers.case import Call, Case, Learner
from harness.checkers.model import KNOWN, KeyValueModel, Outcome, difference
from harness.record.rows import AgentEvent

REPAIRS = frozenset({"state_damaged", "installed"})
"""The events that replace a damaged state."""
_END = 1 << 62
"""Later than every slot and every time."""


def excused_calls(case: Case) -> frozenset[int]:
    """Indexes of the calls whose answers only the damage explains."""
    excused: set[int] = set()
    for event in case.faults:
        if event.kind != "rot" or event.edge != "begin":
            continue
        for name in event.targets:
            damage = event.evidence.get(name, {})
            calls = _answered_since(case, name, event.time_ns)
            if "key" in damage:
                excused.update(_explained_by_damage(case, calls, damage))
            elif "client" in damage:
                excused.update(call.index for call in calls.values() if _is_cached_answer(call, damage))
    return frozenset(excused)


def _answered_since(case: Case, name: str, since_ns: int) -> dict[int, Call]:
    """The calls that this agent answered from that time on, by index."""
    answered = (call for call in case.calls if call.type == "ok" and call.node == case.roster.names.index(name))
    return {call.index: call for call in answered if call.ret_ns is not None and call.ret_ns >= since_ns}


def _explained_by_damage(case: Case, calls: dict[int, Call], damage: dict[str, Any]) -> Iterator[int]:
    """Replay the log with and without the damage, and yield the calls whose answers match only the damaged replay.

    ``damage`` says which ``key`` was set to which ``value``, and ``after`` which slot.
    """
    right = KeyValueModel()
    wrong = KeyValueModel()
    damaged = False
    match_wrong: set[int] = set()
    match_right: set[int] = set()
    damaged_values: dict[str, list[Any]] = {}
    """Key -> values that only the damaged state has held."""
    reads = sorted((call for call in case.local_reads if call.index in calls), key=lambda call: call.seen, reverse=True)

    def read_up_to(slot: int) -> None:
        while reads and reads[-1].seen < slot:
            call = reads.pop()
            if call.result == right.state.get(call.key):
                match_right.add(call.index)
            if call.result == wrong.state.get(call.key):
                match_wrong.add(call.index)

    for entry in case.entries:
        if not damaged and entry.slot > damage["after"]:
            read_up_to(damage["after"])
            damaged = True
            wrong.state[damage["key"]] = damage["value"]
            damaged_values[damage["key"]] = [damage["value"]]
        read_up_to(entry.slot)
        command = entry.command
        executed = entry.skip is None or (entry.skip == "duplicate" and command.f == "read")
        if command.f not in KNOWN or not executed:
            continue
        key = command.key
        outcomes = [model.step(command.f, command.key, command.value, command.expected) for model in (right, wrong)]
        if damaged and wrong.state.get(key) != right.state.get(key):
            damaged_values.setdefault(key, []).append(wrong.state.get(key))
        if entry.call is not None and entry.call.index in calls:
            _note_matches(entry.call, outcomes, (match_right, match_wrong))
    if not damaged:
        wrong.state[damage["key"]] = damage["value"]
    read_up_to(_END)
    yield from match_wrong - match_right
    if case.plan.cluster.reads != "log":  # the log does not show which state answered a read
        answered = [call for call in calls.values() if call.f == "read"]
        yield from (call.index for call in answered if call.result in damaged_values.get(call.key, ()))


def _note_matches(call: Call, outcomes: list[Outcome], matches: tuple[set[int], ...]) -> None:
    """Add the call to the set of each replay whose outcome explains it."""
    for outcome, indexes in zip(outcomes, matches, strict=True):
        if explains(outcome, call):
            indexes.add(call.index)


def explains(outcome: Outcome, call: Call) -> bool:
    """Whether the model's outcome is the answer that the client got."""
    return difference(call.f, call.result, call.applied, call.seen, outcome) is None


def _is_cached_answer(call: Call, damage: dict[str, Any]) -> bool:
    """Whether the call is a retry that was answered with the damaged result cached in its session."""
    if (call.process, call.seq) != (damage["client"], damage["seq"]):
        return False
    answer = damage["answer"]
    if call.f == "cas":
        return [call.applied, call.seen] == list(answer)
    return bool(answer == (call.seen if call.f == "append" else call.result))


class DamagePeriods:
    """The periods in which a learner's state was damaged, according to the record."""

    def __init__(self, decided: dict[Learner, list[AgentEvent]]) -> None:
        self._times: dict[Learner, tuple[int, int]] = {}
        for learner, rows in decided.items():
            begun = next((index for index, row in enumerate(rows) if row.kind == "state_rotted"), None)
            if begun is not None:
                repaired = (row.time_ns for row in rows[begun:] if row.kind in REPAIRS)
                self._times[learner] = (rows[begun].time_ns, next(repaired, _END))

    def has(self, learner: Learner, time_ns: int) -> bool:
        """Whether this learner's state was damaged at that time."""
        begin_ns, end_ns = self._times.get(learner, (0, -1))
        return begin_ns <= time_ns < end_ns
