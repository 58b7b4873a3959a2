"""A mistake of the service that would explain a wrong result, and the words for it."""

from dataclasses import dataclass
from typing import Any

from harness.checkers.anomalies.mistake_kinds import Kind
from harness.checkers.linearizability.history import UNKNOWN
from harness.programs.servers.specifications.checking.invocations import Invocation
from harness.text.plurals import plural
from harness.workloads.specified.calls import show_value

_TITLES = {
    Kind.LOST: "Lost {}",
    Kind.TWICE: "{} applied twice",
    Kind.STALE: "Stale {}",
    Kind.RACE: "{} races with {}",
    Kind.REFUSED: "Refused {} took effect",
    Kind.PARTIAL: "Partly applied {}",
    Kind.REUSED_ID: "{} reused an id",
    Kind.UNEXPLAINED: "Wrong result of {}",
}
SEVERAL = "changes"
"""In a title, this stands for the calls of different operations."""


@dataclass(frozen=True)
class Mistake:
    kind: Kind
    blamed: tuple[Invocation, ...]
    """The calls that were lost, repeated and so on. For a stale result, the changes that it has missed."""
    wrong: Invocation
    """The call whose result is wrong."""
    witness: Invocation | None = None
    """Another call whose result supports this reading."""
    value: Any = None
    """The value that was listed twice or issued twice, or the part of the state that did not change."""
    is_evident: bool = False
    """Whether the results leave no other reading."""
    times: int = 2
    """How often a repeated call was applied."""
    remark: str = ""
    """A further sentence, such as another reading."""

    @property
    def title(self) -> str:
        """The violation's title. It contains no values, so that it is the same in every run."""
        named = (self.wrong,) if self.kind in (Kind.STALE, Kind.UNEXPLAINED) else self.blamed
        names = sorted(f"`{one.operation.name}`" for one in named)
        if self.kind is Kind.RACE:
            return _TITLES[self.kind].format(*names)
        title = _TITLES[self.kind].format(names[0] if len(set(names)) == 1 else SEVERAL)
        return title[0].upper() + title[1:]

    @property
    def sentence(self) -> str:
        """The explanation, which is printed after the sentence that states the wrong result."""
        return f"{self._reading} {self.remark}".rstrip()

    @property
    def _reading(self) -> str:
        match self.kind:
            case Kind.LOST:
                return f"That fits if {self._subject} {self._was} lost{self._although_seen}."
            case Kind.TWICE:
                times = "twice" if self.times == 2 else f"{self.times} times"
                return f"That fits if {self._subject} {self._was} applied {times}{self._listed_twice}."
            case Kind.STALE:
                return f"That fits the state before {_named(self.blamed[0])}{self._seen_again}."
            case Kind.RACE:
                return f"That fits if {self._racers} each missed the other's change."
            case Kind.REFUSED:
                call = self.blamed[0]
                outcome = "was refused" if call.result is UNKNOWN else call.outcome
                return f"That fits if {self._subject} took effect, although it {outcome}."
            case Kind.PARTIAL:
                return f"That fits if {self._subject} was applied without its change to {self.value}."
            case Kind.REUSED_ID if len(self.blamed) > 1:
                first, second = self.blamed
                return (
                    f"The id {show_value(self.value)} was given to {first} and again to {second}, "
                    "although ids are otherwise unique across keys."
                )
            case Kind.REUSED_ID:
                return f"The id {show_value(self.value)} had already been given to {self.blamed[0]}."
        return "No lost, repeated or overlapping change that was tried explains that."

    @property
    def _subject(self) -> str:
        first, *others = self.blamed
        if first is self.wrong:
            return "this call"
        if not others:
            return _named(first)
        if len(others) == 1:
            return f"{_named(first)} and {_named(others[0])}"
        return f"{_named(first)} and {len(others)} later changes"

    @property
    def _was(self) -> str:
        return plural(len(self.blamed), "was", "were")

    @property
    def _although_seen(self) -> str:
        is_unanswered = self.blamed[0].is_pending
        return f" after {self.witness} had shown its effect" if self.witness and is_unanswered else ""

    @property
    def _listed_twice(self) -> str:
        return f"; later, {self.witness} {self.witness.outcome}" if self.witness else ""

    @property
    def _seen_again(self) -> str:
        return f"; a later {self.witness.operation.name} saw that change again" if self.witness else ""

    @property
    def _racers(self) -> str:
        others = [_named(one) for one in self.blamed if one is not self.wrong]
        return f"it and the concurrent {others[0]}" if len(others) == 1 else f"the concurrent {' and '.join(others)}"


def _named(invocation: Invocation) -> str:
    return f"the unanswered {invocation}" if invocation.is_pending else str(invocation)
