"""Finds the steps of a consensus program in its lines, at the moment when it prints them."""

import re
from collections.abc import Mapping

from harness.backends.virtual.kernel.scheduler import Scheduler
from harness.backends.virtual.network.arrivals import Arrivals
from harness.record.printed_text import captured, captured_numbers, decoded, searchable
from nemesis.triggers.printed_steps import OF_MESSAGES, REPLIED, STEP, Party, PrintedStep

_FIELDS = ("agent", "instance", "ballot")
_REPLIES = [STEP + event for event in OF_MESSAGES]


class StepFinder:
    def __init__(self, scheduler: Scheduler, arrivals: Arrivals, patterns: Mapping[str, str]) -> None:
        self._scheduler = scheduler
        self._arrivals = arrivals
        self._patterns = {kind: re.compile(pattern) for kind, pattern in patterns.items()}
        self._groups = {kind: _groups_of(pattern) for kind, pattern in self._patterns.items()}
        self._steps: list[PrintedStep] = []
        arrivals.on_reply = self._on_reply

    def read(self, node: int, lines: bytes) -> None:
        thread = self._scheduler.thread_in_call()
        party = self._arrivals.party(node, thread.process.pid if thread else 0)
        for line in decoded(lines).splitlines():
            text = searchable(line)
            found = [(kind, match) for kind, pattern in self._patterns.items() for match in pattern.finditer(text)]
            for kind, match in sorted(found, key=lambda one: one[1].start()):
                agent, instance, ballot = self._groups[kind]
                fields = (captured(match, agent), captured_numbers(match, instance), captured(match, ballot))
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


def _groups_of(pattern: re.Pattern[str]) -> list[list[str]]:
    """For each field, such as the ballot, its groups ``ballot`` and ``ballot2``."""
    return [sorted(name for name in pattern.groupindex if name.rstrip("0123456789") == field) for field in _FIELDS]
