"""Describes each suspected fault in one line of an explanation."""

from collections.abc import Iterable

from msgspec.structs import replace

from harness.checkers.recording import InjectedFault
from harness.failures.explaining.clues import CERTAIN, Clue
from harness.failures.explaining.faults import Suspect
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.subject import Subject
from harness.record.explanation import Event
from harness.record.rows import RecordedRun
from harness.text.lists import joined
from harness.text.plurals import count
from harness.text.times import instant
from nemesis.faults import Fault, Trait, has_trait, kinds_with, words_for
from nemesis.faults.interleave import INTERLEAVE, places_held
from nemesis.triggers.single_call import fails_one_call, is_failed_call
from nemesis.wording.injected_faults import place_in_words, step_in_words
from nemesis.wording.planned_faults import parameters_in_words

MAX_PLACES = 3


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
        return [Clue(min(one.weight, CERTAIN), self.event(one.fault), likeness=str(one.fault)) for one in weighted]

    def event(self, fault: InjectedFault) -> Event:
        subject = self._subject
        text = str(fault)
        length = self._length(fault)
        scenario = ""
        if 0 <= fault.index < len(subject.plan.faults):
            planned = subject.plan.faults[fault.index]
            if peer := self._peers.get(fault.index):
                planned = replace(planned, params=planned.params | {"peer": peer})
            if planned.kind == "drop" and planned.params.get("probability") == 1:
                text = text.replace("some messages", "all messages")
                planned = replace(planned, params=planned.params | {"probability": ""})
            text += _details(planned)
            if planned.episode and planned.scenario:
                scenario = f" (scenario `{planned.scenario}`)"
            if fails_one_call(planned):
                length = ""
        if (places := self._places.get(fault.index)) and "`" not in text:
            named = [f"`{place.partition(':')[2]}`" for place in places[:MAX_PLACES]]
            text += f" at {count(len(places), 'place')}, such as {joined(named)}"
        if error := self._errors.get(fault.index):
            text += f", and ended in `{log_text(error)}`"
        text += length + scenario
        nodes = tuple(node for node in subject.run.nodes if fault.hit(node))
        return Event(fault.start_ns, "", text, "fault", fault.end_ns, nodes=nodes)

    def _length(self, fault: InjectedFault) -> str:
        end = instant(fault.end_ns)
        if fault.kind in kinds_with(Trait.FAILS_DISK_CALLS, without=Trait.FILLS_DISK):
            return f", between now and {end}"
        if fault.kind == "action" or fault.end_ns <= fault.start_ns:
            return ""
        if has_trait(fault.kind, Trait.RESTARTS) and not fault.process:
            return f", down until {end}" if fault.end_ns <= self._subject.until_ns else ""
        return f", until {end}"


def _details(planned: Fault) -> str:
    """Such as the line at which a thread stalled, or the direction and size of a clock's jump."""
    has_place = has_trait(planned.kind, Trait.RESTARTS | Trait.FREEZES | Trait.HOLDS_THREADS)
    is_exact_moment = not planned.after_ns and (has_place or is_failed_call(planned))
    text = place_in_words(planned) if is_exact_moment else ""
    text += step_in_words(planned)
    parameters = parameters_in_words(planned) if words_for(planned.kind).shows_parameters else ""
    return f"{text} ({parameters})" if parameters else text
