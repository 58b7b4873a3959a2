"""Finds the steps of a consensus program in its lines, at the moment when it prints them."""

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from operator import itemgetter

from harness.programs.virtual.kernel.scheduler import Scheduler
from harness.programs.virtual.network.arrivals import Arrivals
from harness.record.line_matches import matches_from
from harness.record.log_lines import searchable_lines
from harness.record.pattern_search import first_match, longest_keyword
from harness.record.step_fields import StepFields, StepReader
from nemesis.triggers.printed_steps import LEARNED, REPLIED, SKIPPED, STEP, Party, PrintedStep, StepWait

_LONGEST_NUMBER = 100
_REMEMBERED_WRITES = 64
"""The agents often print the same line, one soon after the other."""
_Round = tuple[str, str]
"""An instance and a ballot."""


class StepFinder:
    def __init__(self, scheduler: Scheduler, arrivals: Arrivals, patterns: Mapping[str, str]) -> None:
        self._scheduler = scheduler
        self._arrivals = arrivals
        readers = {kind: StepReader(re.compile(pattern)) for kind, pattern in patterns.items()}
        self._readers = [(longest_keyword(reader.pattern), kind, reader) for kind, reader in readers.items()]
        self._find = lru_cache(maxsize=_REMEMBERED_WRITES)(self._steps_in)
        self._steps: list[PrintedStep] = []
        self._taken = 0
        self._decisions: dict[_Round, int] = {}
        """How many steps had come before each."""
        self._last_learned: dict[int, str] = {}
        """Node -> instance."""
        self._waits: dict[str, list[tuple[StepWait, set[_Round]]]] = {}
        """By the kind of step, each with the rounds that have counted for it."""
        arrivals.on_reply = self._on_reply

    def wait_for(self, waits: Iterable[StepWait]) -> None:
        self._waits = {}
        for wait in waits:
            self._waits.setdefault(wait.kind, []).append((wait, set()))

    def read(self, node: int, lines: bytes) -> None:
        found = self._find(lines)
        if not found:
            return
        thread = self._scheduler.thread_in_call()
        printer = self._arrivals.endpoint(node, thread.process.pid if thread else 0)
        party, senders = printer.party, printer.senders
        for kind, fields in found:
            self._add(PrintedStep(kind, party, senders, fields.agent, fields.instance, fields.ballot, fields.value))

    def _steps_in(self, lines: bytes) -> list[tuple[str, StepFields]]:
        steps = []
        for line in searchable_lines(lines):
            found = [
                (match.start(), kind, reader.fields(match))
                for keyword, kind, reader in self._readers
                if keyword in line and (first := first_match(reader.pattern, line))
                for match in matches_from(first)
            ]
            if len(found) > 1:
                found.sort(key=itemgetter(0))
            steps += [(kind, fields) for _, kind, fields in found]
        return steps

    def take(self) -> tuple[PrintedStep, ...]:
        steps = tuple(self._steps)
        self._taken += len(steps)
        self._steps.clear()
        return steps

    def _on_reply(self, party: Party) -> None:
        if REPLIED in self._waits:
            self._add(PrintedStep(REPLIED, party, self._arrivals.senders(party)))

    def _add(self, step: PrintedStep) -> None:
        is_urgent = step.kind == LEARNED and self._note_decision(step)
        self._steps.append(step)
        for wait, rounds in self._waits.get(step.kind, ()):
            is_urgent = is_urgent or self._ends(wait, rounds, step)
        if is_urgent:
            self._scheduler.report(step.party.node, STEP)

    def _note_decision(self, step: PrintedStep) -> bool:
        """Returns whether it ends a wait for a learner that skips instances."""
        self._decisions.setdefault((step.instance, step.ballot), self._taken + len(self._steps))
        previous = self._last_learned.get(step.party.node, "")
        self._last_learned[step.party.node] = step.instance
        return SKIPPED in self._waits and not _is_next(previous, step.instance)

    def _ends(self, wait: StepWait, rounds: set[_Round], step: PrintedStep) -> bool:
        if not step.instance and step.kind == LEARNED:  # only the scheduler numbers such instances
            return True
        if wait.instance and step.instance and step.instance != wait.instance:
            return False
        own = (step.instance, step.ballot)
        if wait.recent_steps is not None and self._decisions[own] < self._taken - wait.recent_steps:
            return False
        rounds.add(own)
        return len(rounds) >= wait.count


def _is_next(previous: str, instance: str) -> bool:
    is_number = previous.isdecimal() and len(previous) <= _LONGEST_NUMBER
    return is_number and instance == str(int(previous) + 1)
