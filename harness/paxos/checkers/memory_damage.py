"""Finds wrong answers caused by the fault ``rot``.

That fault corrupts an entry in a node's memory that a client may then read.

Such an answer is not a protocol bug. It is excused only if all of this holds:

* it came from the damaged agent, after the damage;
* the agreed log, replayed with the same damage applied after the same slot, gives exactly this answer;
* replaying the log without the damage gives a different answer.

Any other wrong answer remains a violation. That the damage is noticed in time is checked by ``oracles/checksums.py``.
"""

from collections import deque
from collections.abc import Iterator
from typing import Any

from harness.checkers.agreed_log import Entry, Learner
from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.checkers.model import KNOWN, KeyValueModel, Outcome, difference
from harness.record.agent_events import AgentEvents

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


class _TwinReplay:
    """Replays the log on an intact state and on a damaged one, and notes which answers each of them explains."""

    def __init__(self, case: Case, calls: dict[int, Call]) -> None:
        self._calls = calls
        self.intact = KeyValueModel()
        self.damaged = KeyValueModel()
        self.match_intact: set[int] = set()
        self.match_damaged: set[int] = set()
        self.damaged_values: dict[str, list[Any]] = {}
        """Key -> values that only the damaged state has held."""
        reads = (call for call in case.local_reads if call.index in calls)
        self._local_reads = deque(sorted(reads, key=lambda call: call.seen))
        """The local reads that are not compared yet. Each has ``seen`` the state after some slot."""

    def corrupt(self, key: str, value: Any) -> None:
        self.damaged.state[key] = value
        self.damaged_values[key] = [value]

    def compare_local_reads(self, before_slot: int) -> None:
        while self._local_reads and self._local_reads[0].seen < before_slot:
            call = self._local_reads.popleft()
            if call.result == self.intact.state.get(call.key):
                self.match_intact.add(call.index)
            if call.result == self.damaged.state.get(call.key):
                self.match_damaged.add(call.index)

    def execute(self, entry: Entry) -> None:
        self.compare_local_reads(before_slot=entry.slot)
        command = entry.command
        executed = entry.skip is None or (entry.skip == "duplicate" and command.f == "read")  # a retry reads again
        if command.f not in KNOWN or not executed:
            return
        call = entry.call
        for model, matches in ((self.intact, self.match_intact), (self.damaged, self.match_damaged)):
            outcome = model.step(command.f, command.key, command.value, command.expected)
            if call is not None and call.index in self._calls and explains(outcome, call):
                matches.add(call.index)
        value = self.damaged.state.get(command.key)
        if value != self.intact.state.get(command.key):
            self.damaged_values.setdefault(command.key, []).append(value)


def _explained_by_damage(case: Case, calls: dict[int, Call], damage: dict[str, Any]) -> Iterator[int]:
    """Yield the calls whose answers match only the damaged replay.

    ``damage`` says which ``key`` was set to which ``value``, and ``after`` which slot.
    """
    earlier = [entry for entry in case.entries if entry.slot <= damage["after"]]
    later = case.entries[len(earlier) :]
    replay = _TwinReplay(case, calls)
    for entry in earlier:
        replay.execute(entry)
    replay.compare_local_reads(before_slot=damage["after"])
    replay.corrupt(damage["key"], damage["value"])
    for entry in later:
        replay.execute(entry)
    replay.compare_local_reads(before_slot=_END)
    yield from replay.match_damaged - replay.match_intact
    if case.plan.cluster.reads != "log":  # the log does not show which state answered a read
        reads = [call for call in calls.values() if call.f == "read"]
        yield from (call.index for call in reads if call.result in replay.damaged_values.get(call.key, ()))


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

    def __init__(self, decided: dict[Learner, AgentEvents]) -> None:
        self._times: dict[Learner, tuple[int, int]] = {}
        for learner, events in decided.items():
            rows = list(events.of_kinds("state_rotted", *REPAIRS))
            begun = next((index for index, row in enumerate(rows) if row.kind == "state_rotted"), None)
            if begun is not None:
                repaired = (row.time_ns for row in rows[begun:] if row.kind in REPAIRS)
                self._times[learner] = (rows[begun].time_ns, next(repaired, _END))

    def has(self, learner: Learner, time_ns: int) -> bool:
        """Whether this learner's state was damaged at that time."""
        if learner not in self._times:
            return False
        begin_ns, end_ns = self._times[learner]
        return begin_ns <= time_ns < end_ns
