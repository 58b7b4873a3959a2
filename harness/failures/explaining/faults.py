"""Which faults the evidence depends on, and how each is described."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.checkers.recording import InjectedFault, listed, seconds
from harness.failures.explaining.clues import CERTAIN, DIRECT, LIKELY, POSSIBLE, STRONG, WEAK, Clue, State
from harness.failures.explaining.file_history import is_damage
from harness.failures.explaining.holdups import LONG_NS
from harness.failures.explaining.phrasing import is_late
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.subject import Subject
from harness.runs.record.explanation import Event
from harness.runs.record.observations import (
    CopyChange,
    FailedCall,
    FileCall,
    FileCorrupted,
    FileUndone,
    Lifecycle,
    Message,
)
from harness.runs.record.rows import RecordedRun
from nemesis.describe import parameters_in_words
from nemesis.faults import KINDS, Fault
from nemesis.faults.interleave import INTERLEAVE, places_held
from nemesis.faults.verify import VERIFY
from nemesis.narrative import place_in_words
from nemesis.plan import MILLISECOND, SECOND
from reports.wording import count

MAX_PLACES = 3
AFTERMATH_NS = 100 * MILLISECOND
"""A fault still acts on what follows its end within this time."""
REACTION_NS = SECOND
"""For so long after a node's absence, the others may still react to it, as with an election."""
STOPPING = ("kill", "power", "terminate", "upgrade", "wipe", "corrupt")
_DISK_ERRORS = ("sync_error", "io_error", "disk_full")
_ARMED = ("sync_error", "io_error")
_REMOVING = (*STOPPING, "pause", "partition")
"""These take a node away from the others, so they act on all nodes."""
_AT_A_PLACE = (*STOPPING, "pause", "stall", "interleave")
_DELAYING = ("partition", "delay", "drop", "reorder", "throttle", "hold", "withhold", "reset", "sever", "client_reset")
_MILD = ("surge", "hog", "slow_sync", "duplicate", "client_pause", "client_partition", *_DISK_ERRORS)
"""These matter only through an effect that was observed, or if a rerun needs them."""


class Suspect(NamedTuple):
    fault: InjectedFault
    weight: float
    has_effect: bool
    """Whether one of the events is its direct effect, such as a lost write, or the start that has failed."""
    is_harmless: bool = False
    """Whether the failure has recurred without it."""


def faults_before(subject: Subject) -> list[InjectedFault]:
    return [fault for fault in subject.run.faults if fault.start_ns <= subject.until_ns and fault.kind != VERIFY]


def suspects(subject: Subject, clues: Sequence[Clue], states: Sequence[State]) -> list[Suspect]:
    """Every fault before the failure, with the weight of the heaviest event that it has acted on."""
    moments = [*states, *(State(clue.weight, clue.event.node, clue.event.time_ns) for clue in clues)]
    found = []
    for fault in faults_before(subject):
        effects = [clue for clue in clues if _has_caused(fault, clue)]
        effect = max((clue.weight for clue in effects), default=0)
        has_effect = any(map(_is_decisive, effects))
        influence = max((moment.weight * _influence(fault, moment, subject) for moment in moments), default=0)
        if fault.index == subject.suspected_fault:
            influence = max(influence, STRONG)
        found.append(Suspect(fault, max(effect, influence), has_effect))
    return found


def _is_decisive(effect: Clue) -> bool:
    if isinstance(effect.about, Message):
        return False
    return effect.weight >= (DIRECT if isinstance(effect.about, Lifecycle) else STRONG)


def without_harmless_restarts(clues: Iterable[Clue], weighted: Sequence[Suspect]) -> list[Clue]:
    """What only a harmless fault has caused, and what its node printed while it started again, weighs little."""
    harmless = [one.fault for one in weighted if one.is_harmless and one.fault.kind in STOPPING]

    def is_harmless(event: Event) -> bool:
        during = (fault for fault in harmless if fault.start_ns <= event.time_ns <= fault.end_ns + AFTERMATH_NS)
        return any(fault.hit(event.node) for fault in during)

    return [clue._replace(weight=WEAK) if clue.weight < DIRECT and is_harmless(clue.event) else clue for clue in clues]


def _has_caused(fault: InjectedFault, clue: Clue) -> bool:
    fact = clue.about
    if fact is None or not fault.start_ns - MILLISECOND <= clue.event.time_ns <= fault.end_ns + AFTERMATH_NS:
        return isinstance(fact, Message) and _has_delayed(fault, fact)
    match fact:
        case Message():
            return _has_delayed(fault, fact)
        case Lifecycle():
            kinds: Sequence[str] = STOPPING
        case FileUndone() | CopyChange():
            kinds = [{"corruption": "corrupt"}.get(str(fact.cause), str(fact.cause))]
        case FileCorrupted():
            kinds = ["corrupt"]
        case FileCall() | FailedCall() if is_damage(fact):
            kinds = _DISK_ERRORS
        case FileCall(operation="sync", ended_ns=int(ended_ns)) if ended_ns - fact.time_ns >= LONG_NS:
            kinds = ["slow_sync"]
        case _:
            return False
    return fault.kind in kinds and fault.hit(fact.node)


def _has_delayed(fault: InjectedFault, message: Message) -> bool:
    if fault.kind not in _DELAYING or not is_late(message):
        return False
    is_in_force = fault.start_ns - MILLISECOND <= message.time_ns <= fault.end_ns
    return is_in_force and (fault.hit(message.node) or fault.hit(message.peer))


def _influence(fault: InjectedFault, moment: State, subject: Subject) -> float:
    """How likely it is that a fault has changed what a node did at that moment."""
    if fault.start_ns > moment.time_ns:
        return 0
    is_hit = fault.hit(moment.node)
    is_active = moment.time_ns <= fault.end_ns + AFTERMATH_NS
    is_recent = fault.end_ns >= subject.since_ns
    if fault.kind in _MILD:
        return WEAK if is_active and is_hit else 0
    if fault.kind == "action":  # it changes the cluster for good
        if is_recent:
            return STRONG if is_hit else LIKELY
        if subject.has_only_digests and fault.end_ns > subject.digests.agreed_ns:
            return LIKELY
        return LIKELY if is_hit and subject.is_outage else WEAK
    if is_hit and is_active:
        return DIRECT
    if is_hit and is_recent:  # most faults leave nothing behind but the changes that are among the events anyway
        return LIKELY if KINDS[fault.kind].device == "clock" else WEAK
    is_global = fault.kind in _REMOVING or KINDS[fault.kind].device == "link"
    if is_global and is_active:
        return LIKELY
    has_just_ended = is_recent and moment.time_ns <= fault.end_ns + REACTION_NS
    return POSSIBLE if fault.kind in _REMOVING and has_just_ended else 0


class FaultLines:
    def __init__(self, subject: Subject) -> None:
        self._subject = subject
        self._places: dict[int, list[str]] = {}
        """Where a fault that chooses its own places has held threads."""
        self._peers: dict[int, str] = {}
        """The other end of a link, which the plan may name only by its role."""
        self._errors: dict[int, str] = {}
        """What the operator's actions have raised, by the index of the fault."""
        for row in RecordedRun(subject.run.directory).faults():
            if row.kind == INTERLEAVE.name and row.edge == "end":
                self._places[row.fault] = places_held(row.targets, row.evidence)
            if isinstance(peer := row.evidence.get("peer"), str):
                self._peers[row.fault] = peer
            for error in row.evidence.get("raised", {}).values():
                self._errors[row.fault] = str(error)

    def clues(self, weighted: Iterable[Suspect]) -> list[Clue]:
        return [Clue(min(one.weight, CERTAIN), self._event(one.fault), likeness=str(one.fault)) for one in weighted]

    def _event(self, fault: InjectedFault) -> Event:
        subject = self._subject
        text = str(fault)
        if 0 <= fault.index < len(subject.plan.faults):
            planned = subject.plan.faults[fault.index]
            if peer := self._peers.get(fault.index):
                planned = replace(planned, params=planned.params | {"peer": peer})
            if planned.kind == "drop" and planned.params.get("probability") == 1:
                text = text.replace("some messages", "all messages")
                planned = replace(planned, params=planned.params | {"probability": ""})
            text += _details(planned)
        if (places := self._places.get(fault.index)) and "`" not in text:
            named = [f"`{place.partition(':')[2]}`" for place in places[:MAX_PLACES]]
            text += f" at {count(len(places), 'place')}, such as {listed(named)}"
        if error := self._errors.get(fault.index):
            text += f", and ended in `{log_text(error)}`"
        text += self._length(fault)
        nodes = tuple(node for node in subject.run.nodes if fault.hit(node))
        return Event(fault.start_ns, "", text, "fault", fault.end_ns, nodes=nodes)

    def _length(self, fault: InjectedFault) -> str:
        end = seconds(fault.end_ns)
        if fault.kind in _ARMED:
            return f", between now and {end}"
        if fault.kind == "action" or fault.end_ns <= fault.start_ns:
            return ""
        if fault.kind in STOPPING and not fault.process:
            return f", down until {end}" if fault.end_ns <= self._subject.until_ns else ""
        return f", until {end}"


def _details(planned: Fault) -> str:
    """Such as the line at which a thread stalled, or the direction and size of a clock's jump."""
    is_exact_moment = not planned.after_ns and planned.kind in _AT_A_PLACE
    text = place_in_words(planned) if is_exact_moment else ""
    parameters = "" if planned.kind in ("action", "partition", "surge", "interleave") else parameters_in_words(planned)
    return f"{text} ({parameters})" if parameters else text
