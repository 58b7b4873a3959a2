"""Applies the checks of ``missing_decisions.py`` to the bundled ``paxos_package``.

It is no ``Consensus``, because its stored plans have key-value clients, and because it restarts its own agents.
"""

from collections.abc import Iterator

from harness.checkers.agreement import LearnedValues
from harness.checkers.recording import Recording
from harness.programs.consensus.checkers import missing_decisions
from harness.programs.consensus.checkers.printed_record import Step
from harness.record.results import Violation
from harness.systems.bundled.paxos_package import LEARNED, RETRY_NS

_RECEIVED = r"Process (?P<agent>\d+)-Proposer received message from None: Client Request: (?P<value>.*)"
_STARTED = r"(?P<agent>\d+)-(?P<role>Proposer|Acceptor|Learner) started"


def _since_last_start(run: Recording, pattern: str, role: str) -> Iterator[Step]:
    started_ns = {match["agent"]: line.time_ns for line, match in run.grep(_STARTED)}
    for line, match in run.grep(pattern):
        if line.time_ns >= started_ns.get(match["agent"], 0):
            yield Step(line, f"{role} {match['agent']}", match.groupdict().get("key", ""), "", match["value"])


def _due_ns(run: Recording) -> int | None:
    """What happened up to this time has had ``RETRY_NS`` without faults to complete. None if nothing has."""
    due_ns = max((op.start_ns for op in run.history), default=0) - RETRY_NS
    if due_ns < 0 or any(fault.end_ns > due_ns for fault in run.faults if fault.kind != "verify"):
        run.covered(0, 1, "quiet periods")
        return None
    return due_ns


def lost_requests(run: Recording) -> Iterator[Violation]:
    due_ns = _due_ns(run)
    if due_ns is not None:
        due = [step for step in _since_last_start(run, _RECEIVED, "proposer") if step.time_ns <= due_ns]
        yield from missing_decisions.lost_requests(
            run, due, {match["value"] for _, match in run.grep(LEARNED)}, "never-decided"
        )


def lagging_learners(run: Recording) -> Iterator[Violation]:
    due_ns = _due_ns(run)
    if due_ns is None:
        return
    values: LearnedValues[str, Step] = LearnedValues()
    for step in _since_last_start(run, LEARNED, "learner"):
        values.add(step.agent, step.instance, step.value, step)
    for learner in (f"learner {match['agent']}" for _, match in run.grep(_STARTED) if match["role"] == "Learner"):
        if missed := missing_decisions.missed_decisions(values, learner, due_ns):
            yield missing_decisions.lagging_learner(run, learner, missed, "never-caught-up")
            return
