"""Explains the steps of a trace: what each one means, and which rule it breaks.

The rules (Lamport, "Paxos Made Simple", 2001, sections 2.2 and 2.5)
--------------------------------------------------------------------
* promises only get higher, also after a crash (phase 1b);
* an acceptor votes for nothing below its promise (phase 2b);
* a ballot has one value for each slot;
* a leader proposes the value of the highest ballot that its quorum reported, so a chosen value is kept (phase 2a);
* a slot has one value, and keeps it (agreement);
* a promise or vote is on disk before it is sent, and survives a crash;
* replicas execute the slots in order with equal results, and each command once (state machine replication).

This module only explains. The verdict comes from the checkers, which see the whole run.
An *agent* is a node. ``EVENT_KINDS`` in ``harness.record.rows`` describes the fields of each kind of step.
"""

from collections.abc import Collection
from dataclasses import dataclass, field
from string import ascii_uppercase
from typing import NamedTuple

import msgspec

from harness.record.rows import Ballot, Command
from reports.protocol import ProtocolEvent
from reports.wording import ballot_name, command_text, shown, value_text

FAULT = "fault"
"""The kind of a step that stands for a fault.

Its ``extra`` has kind, word (begins, ends or ``PLAN_STEP``) and fault (a description).
"""
PLAN_STEP = "step"
"""The word of a crash or disk error that is one of the steps of a plan without a clock."""
VERDICT = "verdict"
"""The kind of the step at which a checker saw the violation. Its ``extra`` is the violation's sentence."""


EXPLAINED = frozenset(
    {"prepare", "promised", "leader", "propose", "accepted", "chosen", "applied", FAULT, VERDICT}
    | {"recovered", "started", "stopped", "step_down"}
)
"""The kinds of event that ``Reader`` explains, each in the method of that name."""
NO_SLOT = 0
"""Slots count from 1."""
_HUES = 4


class Commitment(NamedTuple):
    """An acceptor's vote or, without a slot, its promise."""

    agent: str
    ballot: Ballot
    slot: int = NO_SLOT


class Remark(msgspec.Struct, frozen=True):
    """A sentence that explains one step, and whether the trace so far shows it to break a rule."""

    sentence: str
    conflict: bool = False


class Letters:
    """A letter for each value, in the order of appearance, so that values can be distinguished without colour."""

    def __init__(self) -> None:
        self._letters: dict[bytes, str] = {}
        self.legend: list[tuple[str, str]] = []
        """(letter, what the value is)"""

    def of(self, value: tuple[Command, ...] | None) -> str:
        """The letter of a value, which is assigned on first use; empty for a step that has no value."""
        if value is None:
            return ""
        key = msgspec.msgpack.encode(value)
        if key not in self._letters:
            index = len(self.legend)
            self._letters[key] = ascii_uppercase[index] if index < len(ascii_uppercase) else f"V{index}"
            self.legend.append((self._letters[key], value_text(value)))
        return self._letters[key]

    def hue(self, value: tuple[Command, ...] | None) -> int:
        """The index of the value's colour, 0 to 3; 0 for a step that has none."""
        letter = self.of(value)
        return next((index % _HUES for index, (name, _) in enumerate(self.legend) if name == letter), 0)


class _Vote(NamedTuple):
    ballot: Ballot
    letter: str


class _Learning(NamedTuple):
    agent: str
    ballot: Ballot | None


class _Execution(NamedTuple):
    agent: str
    digest: object
    """A hash of the commands' results."""


@dataclass
class _Slot:
    """What the steps so far have shown about one slot. Values are represented by their letters."""

    proposed: dict[Ballot, str] = field(default_factory=dict)
    voters: dict[_Vote, set[str]] = field(default_factory=dict)
    first_learned: dict[str, _Learning] = field(default_factory=dict)
    first_execution: _Execution | None = None


class Reader:
    """Reads steps in the order of time. ``read`` only remembers a step; ``remark`` also says what it means.

    ``told``: every promise and vote that the trace shows to have been sent.
    None if the trace has no messages.
    """

    def __init__(self, acceptors: int, told: Collection[Commitment] | None = None) -> None:
        self.letters = Letters()
        self._majority = acceptors // 2 + 1
        self._sent = told
        self._promised: dict[str, Ballot] = {}
        self._slots: dict[int, _Slot] = {}
        self._voted: dict[tuple[str, int], _Vote] = {}
        """(agent, slot) -> its latest vote there"""
        self._executed: dict[tuple[str, int, int], int] = {}
        """(agent, process, seq) -> the slot in which it executed that command"""

    def read(self, item: ProtocolEvent) -> None:
        """Process a step that is not displayed: remember only the promise that it implies."""
        ballot = item.event.ballot
        if ballot is not None and item.event.kind in ("promised", "accepted"):
            self._promised[item.agent] = max(self._promised.get(item.agent, ballot), ballot)

    def remark(self, item: ProtocolEvent) -> Remark:
        """Remember and explain a step of a kind in ``EXPLAINED``, with the method that is named after the kind."""
        remark: Remark = getattr(self, item.event.kind)(item)
        return remark

    def _slot(self, item: ProtocolEvent) -> _Slot:
        return self._slots.setdefault(item.event.slot, _Slot())

    def prepare(self, item: ProtocolEvent) -> Remark:
        return Remark(
            f"{item.agent} begins phase 1 with ballot {ballot_name(item.event.ballot)} for slots from "
            f"{item.event.slot} on: it asks the acceptors for promises. The ballot must be higher than any that it "
            "has used or seen."
        )

    def promised(self, item: ProtocolEvent) -> Remark:
        ballot = item.event.ballot
        before = self._promised.get(item.agent)
        text = f"{item.agent} promises ballot {ballot_name(ballot)}"
        self.read(item)
        if ballot is not None and before is not None and ballot < before:
            return Remark(
                f"{text}, lower than {ballot_name(before)}, which it had promised. This breaks the rule that promises "
                "only rise (phase 1b).",
                conflict=True,
            )
        return Remark(f"{text}: from now on it votes for nothing lower (phase 1b).")

    def leader(self, item: ProtocolEvent) -> Remark:
        return Remark(
            f"{item.agent} has the promises of a majority for ballot {ballot_name(item.event.ballot)} and leads. In "
            "each slot it must propose the value of the highest ballot that its quorum reported (phase 2a)."
        )

    def propose(self, item: ProtocolEvent) -> Remark:
        slot = self._slot(item)
        ballot = item.event.ballot
        letter = self.letters.of(item.event.value)
        text = f"{item.agent} proposes {_value(letter)} in slot {item.event.slot} at ballot {ballot_name(ballot)}"
        if ballot is None or not letter:
            return Remark(f"{text} (phase 2a).")
        before = slot.proposed.setdefault(ballot, letter)
        if before != letter:
            return Remark(
                f"{text}, but {before} was proposed there. A ballot has one value for each slot.", conflict=True
            )
        for (earlier, other), voters in sorted(slot.voters.items()):
            if earlier < ballot and other != letter and len(voters) >= self._majority:
                return Remark(
                    f"{text}, although a majority had voted for {other} at ballot {ballot_name(earlier)}. This breaks "
                    "the rule to propose the value of the highest ballot that the quorum reported (phase 2a).",
                    conflict=True,
                )
        return Remark(f"{text} (phase 2a).")

    def accepted(self, item: ProtocolEvent) -> Remark:
        slot = self._slot(item)
        ballot = item.event.ballot
        letter = self.letters.of(item.event.value)
        text = f"{item.agent} votes for {_value(letter)} in slot {item.event.slot} at ballot {ballot_name(ballot)}"
        if ballot is None or not letter:
            return Remark(f"{text} (phase 2b).")
        promise = self._promised.get(item.agent)
        self.read(item)
        self._voted[item.agent, item.event.slot] = _Vote(ballot, letter)
        voters = slot.voters.setdefault(_Vote(ballot, letter), set())
        voters.add(item.agent)
        if promise is not None and ballot < promise:
            return Remark(
                f"{text}, although it had promised {ballot_name(promise)}. This breaks the promise (phase 2b).",
                conflict=True,
            )
        rivals = [other for at, other in slot.voters if at == ballot and other != letter]
        if rivals:
            return Remark(
                f"{text}, where {rivals[0]} has votes at the same ballot. A ballot has one value for each slot.",
                conflict=True,
            )
        if len(voters) == self._majority:
            return Remark(f"{text}. That makes a majority: {letter} is chosen at this moment (phase 2b).")
        return Remark(f"{text}; it has promised nothing higher (phase 2b).")

    def chosen(self, item: ProtocolEvent) -> Remark:
        slot = self._slot(item)
        ballot = item.event.ballot
        letter = self.letters.of(item.event.value)
        how = "by catching up" if ballot is None else f"at ballot {ballot_name(ballot)}"
        text = f"{item.agent} learns {how} that {_value(letter)} is chosen in slot {item.event.slot}"
        other = next((other for other in slot.first_learned if other != letter), None)
        slot.first_learned.setdefault(letter, _Learning(item.agent, ballot))
        if other is not None:
            who, at = slot.first_learned[other]
            when = "" if at is None else f" at ballot {ballot_name(at)}"
            return Remark(
                f"{text}, but {who} had learned {_value(other)} there{when}. This breaks agreement: a slot has one "
                "value, for ever.",
                conflict=True,
            )
        why = "any node may pass on a chosen value" if ballot is None else "a majority has voted for it there"
        return Remark(f"{text}: {why} (learning).")

    def recovered(self, item: ProtocolEvent) -> Remark:
        ballot = item.event.ballot
        before = self._promised.get(item.agent)
        text = f"{item.agent} recovers from its log with {promise_text(ballot)}"
        if before is not None and (ballot is None or ballot < before):
            del self._promised[item.agent]
            if self._promise_was_sent(item.agent, before):
                return Remark(
                    f"{text}, though it had promised {ballot_name(before)} before. A promise must survive a crash "
                    "(phase 1b).",
                    conflict=True,
                )
        kept = votes_recovered(item)
        compacted_until = item.event.slot
        for (agent, slot), (at, letter) in self._voted.items():
            if agent != item.agent or slot in kept or slot <= compacted_until:
                continue
            if self._sent is not None and Commitment(agent, at, slot) in self._sent:
                return Remark(
                    f"{text} and without the vote for {letter} in slot {slot} at ballot {ballot_name(at)}, which it "
                    "had reported. A vote must survive a crash (phase 2b).",
                    conflict=True,
                )
        return Remark(f"{text}: every promise and vote that it reported must be there (phases 1b and 2b).")

    def _promise_was_sent(self, agent: str, ballot: Ballot) -> bool:
        """Only then is it wrong to forget it. This is assumed if the record shows no sent promise at all."""
        if self._sent is None or all(slot != NO_SLOT for _, _, slot in self._sent):
            return True
        return Commitment(agent, ballot) in self._sent

    def applied(self, item: ProtocolEvent) -> Remark:
        slot = self._slot(item)
        letter = self.letters.of(item.event.value)
        digest, skipped = _outcome(item)
        text = f"{item.agent} executes {_value(letter)} of slot {item.event.slot}"
        for index, command in enumerate(item.event.value or ()):
            name = (item.agent, command.client, command.seq)
            if index in skipped:
                text += f", skipping {command_text(command)} as executed before"
                continue
            earlier = self._executed.setdefault(name, item.event.slot)
            if earlier != item.event.slot:
                return Remark(
                    f"{text}, though it had executed {command_text(command)} in slot {earlier}. A command that is "
                    "chosen twice is executed once.",
                    conflict=True,
                )
        first = slot.first_execution
        if first is None:
            slot.first_execution = _Execution(item.agent, digest)
        elif first.digest != digest:
            return Remark(
                f"{text} with a different outcome than {first.agent}. Replicas that execute the same slots in order "
                "are in the same state.",
                conflict=True,
            )
        return Remark(f"{text}: replicas execute slot by slot, in the same order (state machine replication).")

    def started(self, item: ProtocolEvent) -> Remark:
        return Remark(f"{item.agent} starts (incarnation {item.incarnation}).")

    def stopped(self, item: ProtocolEvent) -> Remark:
        extra = item.event.extra
        if isinstance(extra, dict) and "error" in extra:
            return Remark(f"{item.agent} exits with {shown(extra.get('type'), 40)}: {shown(extra['error'], 120)}.")
        return Remark(f"{item.agent} shuts down cleanly.")

    def step_down(self, item: ProtocolEvent) -> Remark:
        reason = f": {shown(item.event.extra, 60)}" if item.event.extra else ""
        return Remark(f"{item.agent} gives up ballot {ballot_name(item.event.ballot)}{reason}.")

    def fault(self, item: ProtocolEvent) -> Remark:
        description = item.event.extra["fault"]  # for a planned fault: "#NUMBER WHEN: WHAT"
        verb = item.event.extra["word"]
        if verb == PLAN_STEP:
            return Remark(f"{shown(description, 200)}.")
        heading, _, what = description.partition(": ")
        if not what or not heading.startswith("#"):
            return Remark(f"The fault {verb}: {shown(description, 120)}.")
        number, *_ = heading.split()
        return Remark(f"Fault {shown(number, 8)} {verb}: {shown(what, 120)}.")

    def verdict(self, item: ProtocolEvent) -> Remark:
        return Remark(f"The violation appears here: {shown(item.event.extra, 400)}.", conflict=True)


def promise_text(ballot: Ballot | None) -> str:
    """Describe a recovered promise. An acceptor that has promised nothing reports a negative round."""
    if ballot is None:
        return "no promise"
    round_, _ = ballot
    return f"promise {ballot_name(ballot)}" if round_ >= 0 else "no promise"


def _value(letter: str) -> str:
    return letter or "a value"


def votes_recovered(item: ProtocolEvent) -> dict[int, Ballot]:
    """slot -> ballot of the votes that were recovered from a log."""
    votes = {}
    for pair in item.event.extra or ():
        match pair:
            case [slot, list() | tuple() as ballot]:
                votes[slot] = tuple(ballot)
    return votes


def _outcome(item: ProtocolEvent) -> tuple[object, set[int]]:
    """(digest of the outcomes, indexes of the commands skipped) of a slot that was executed."""
    extra = item.event.extra
    if not isinstance(extra, list | tuple) or len(extra) != 2:
        return None, set()
    digest, skipped = extra
    return digest, {index for index, _reason in skipped or ()}
