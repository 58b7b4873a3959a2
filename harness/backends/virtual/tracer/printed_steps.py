"""Finds the steps of a consensus program in its lines, at the moment when it prints them."""

import re
from collections.abc import Mapping

from harness.backends.virtual.kernel.scheduler import Scheduler
from harness.backends.virtual.network.arrivals import Arrivals
from harness.record.line_matches import matches_from
from harness.record.log_lines import searchable_lines
from harness.record.pattern_search import first_match
from harness.record.step_fields import StepReader
from nemesis.triggers.printed_steps import OF_MESSAGES, REPLIED, STEP, Party, PrintedStep

_REPLIES = [STEP + event for event in OF_MESSAGES]


class StepFinder:
    def __init__(self, scheduler: Scheduler, arrivals: Arrivals, patterns: Mapping[str, str]) -> None:
        self._scheduler = scheduler
        self._arrivals = arrivals
        self._readers = {kind: StepReader(re.compile(pattern)) for kind, pattern in patterns.items()}
        self._steps: list[PrintedStep] = []
        arrivals.on_reply = self._on_reply

    def read(self, node: int, lines: bytes) -> None:
        thread = self._scheduler.thread_in_call()
        party = self._arrivals.party(node, thread.process.pid if thread else 0)
        for line in searchable_lines(lines):
            firsts = ((kind, first_match(reader.pattern, line)) for kind, reader in self._readers.items())
            found = [(kind, match) for kind, first in firsts if first for match in matches_from(first)]
            for kind, match in sorted(found, key=lambda one: one[1].start()):
                fields = self._readers[kind].fields(match)
                self._add(PrintedStep(kind, party, self._arrivals.senders(party), *fields))

    def take(self) -> tuple[PrintedStep, ...]:
        steps = tuple(self._steps)
        self._steps.clear()
        return steps

    def _on_reply(self, party: Party) -> None:
        if not self._scheduler.watched.isdisjoint(_REPLIES):
            self._add(PrintedStep(REPLIED, party, self._arrivals.senders(party)))

    def _add(self, step: PrintedStep) -> None:
        self._steps.append(step)
        self._scheduler.report(step.party.node, STEP)
