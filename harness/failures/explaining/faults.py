"""Which faults the evidence depends on, and how strongly."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from harness.checkers.recording import InjectedFault
from harness.failures.explaining.clues import DIRECT, LIKELY, POSSIBLE, STRONG, WEAK, Clue, State
from harness.failures.explaining.file_history import is_damage
from harness.failures.explaining.holdups import LONG_NS
from harness.failures.explaining.phrasing import is_late
from harness.failures.explaining.subject import Subject
from harness.record.explanation import Event
from harness.record.observations import CopyChange, FailedCall, FileCall, FileCorrupted, FileUndone, Lifecycle, Message
from nemesis.faults import KINDS, Trait, has_trait
from nemesis.faults.verify import VERIFY
from nemesis.plan import MILLISECOND, SECOND

AFTERMATH_NS = 100 * MILLISECOND
"""A fault still acts on what follows its end within this time."""
REACTION_NS = SECOND
"""For so long after a node's absence, the others may still react to it, as with an election."""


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
    harmless = [one.fault for one in weighted if one.is_harmless and has_trait(one.fault.kind, Trait.RESTARTS)]

    def is_harmless(event: Event) -> bool:
        during = (fault for fault in harmless if fault.start_ns <= event.time_ns <= fault.end_ns + AFTERMATH_NS)
        return any(fault.hit(event.node) for fault in during)

    return [clue._replace(weight=WEAK) if clue.weight < DIRECT and is_harmless(clue.event) else clue for clue in clues]


def without_background(weighted: Sequence[Suspect], clues: Sequence[Clue]) -> list[Suspect]:
    """A fault on single messages that begins with the load is shown only if nothing else has made a shown message late."""

    def is_background(fault: InjectedFault) -> bool:
        return fault.start_ns <= MILLISECOND and fault.kind in KINDS and KINDS[fault.kind].on_messages is not None

    others = [one.fault for one in weighted if not is_background(one.fault)]
    messages = [clue.about for clue in clues if isinstance(clue.about, Message) and clue.weight >= DIRECT]
    late = [one for one in messages if is_late(one) and not any(_has_delayed(fault, one) for fault in others)]
    if late or not others:
        return list(weighted)
    return [one._replace(weight=min(one.weight, WEAK)) if is_background(one.fault) else one for one in weighted]


def _has_caused(fault: InjectedFault, clue: Clue) -> bool:
    fact = clue.about
    if fact is None or not fault.start_ns - MILLISECOND <= clue.event.time_ns <= fault.end_ns + AFTERMATH_NS:
        return isinstance(fact, Message) and _has_delayed(fault, fact)
    match fact:
        case Message():
            return _has_delayed(fault, fact)
        case Lifecycle():
            is_possible_cause = has_trait(fault.kind, Trait.RESTARTS)
        case FileUndone() | CopyChange():
            cause = str(fact.cause)
            is_possible_cause = fault.kind == ("corrupt" if cause == "corruption" else cause)
        case FileCorrupted():
            is_possible_cause = fault.kind == "corrupt"
        case FileCall() | FailedCall() if is_damage(fact):
            is_possible_cause = has_trait(fault.kind, Trait.FAILS_DISK_CALLS)
        case FileCall(operation="sync", ended_ns=int(ended_ns)) if ended_ns - fact.time_ns >= LONG_NS:
            is_possible_cause = fault.kind == "slow_sync"
        case _:
            return False
    return is_possible_cause and fault.hit(fact.node)


def _has_delayed(fault: InjectedFault, message: Message) -> bool:
    if not has_trait(fault.kind, Trait.DELAYS_MESSAGES) or not is_late(message):
        return False
    is_in_force = fault.start_ns - MILLISECOND <= message.time_ns <= fault.end_ns
    return is_in_force and (fault.hit(message.node) or fault.hit(message.peer))


def _influence(fault: InjectedFault, moment: State, subject: Subject) -> float:
    """How likely it is that a fault has changed what a node did at that moment."""
    if fault.start_ns > moment.time_ns:
        return 0
    removes_node = has_trait(fault.kind, Trait.RESTARTS | Trait.ISOLATES)
    is_hit = fault.hit(moment.node)
    is_active = moment.time_ns <= fault.end_ns + AFTERMATH_NS
    is_recent = fault.end_ns >= subject.since_ns
    if has_trait(fault.kind, Trait.MILD):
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
    is_global = removes_node or KINDS[fault.kind].device == "link"
    if is_global and is_active:
        return LIKELY
    has_just_ended = is_recent and moment.time_ns <= fault.end_ns + REACTION_NS
    return POSSIBLE if removes_node and has_just_ended else 0
