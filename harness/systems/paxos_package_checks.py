"""What ``paxos_package`` checks besides agreement: every request is decided, and every learner learns every decision.

The package's agents print what they receive and learn. Each function takes the run's ``Recording``.
"""

from collections.abc import Iterator
from typing import Any

RETRY_NS = 3_000_000_000
"""How long the agents get to make up for a loss. The package's own retries wait for 2.5 s."""
LEARNED = r"\*\*\* (?P<agent>\d+) logging result for instance (?P<key>\d+): (?P<value>.*)"
_RECEIVED = r"Process (?P<agent>\d+)-Proposer received message from None: Client Request: (?P<value>.*)"
_STARTED = r"(?P<agent>\d+)-(?P<role>Proposer|Acceptor|Learner) started"


def _since_last_start(run: Any, pattern: str) -> list[Any]:
    """The matching lines of the agents that are running at the end."""
    started_ns = {match["agent"]: line.time_ns for line, match in run.grep(_STARTED)}
    return [(line, match) for line, match in run.grep(pattern) if line.time_ns >= started_ns.get(match["agent"], 0)]


def _due_ns(run: Any) -> int | None:
    """What happened up to this time has had ``RETRY_NS`` without faults to complete. None if nothing has."""
    due_ns: int = max((op.start_ns for op in run.history), default=0) - RETRY_NS
    if due_ns < 0 or any(fault.end_ns > due_ns for fault in run.faults if fault.kind != "verify"):
        run.covered(0, 1, "quiet periods")
        return None
    return due_ns


def lost_requests(run: Any) -> Iterator[Any]:
    """A request that a proposer has received is decided, unless that proposer dies."""
    due_ns = _due_ns(run)
    if due_ns is None:
        return
    decided = {match["value"] for _, match in run.grep(LEARNED)}
    received = [(line, match) for line, match in _since_last_start(run, _RECEIVED) if line.time_ns <= due_ns]
    lost = [(line, match) for line, match in received if match["value"] not in decided]
    if lost:
        line, match = lost[0]
        text = (
            f"proposer {match['agent']} received {match['value']} at {line.time_ns / 1e9:.2f} s and kept running, "
            f"but no learner ever learned it ({len(lost)} of {len(received)} requests)"
        )
        yield run.violation(text, line, rule="never-decided", anomaly="Lost request")


def lagging_learners(run: Any) -> Iterator[Any]:
    """Every learner learns what another has learned."""
    due_ns = _due_ns(run)
    if due_ns is None:
        return
    starts = {match["agent"]: line for line, match in run.grep(_STARTED) if match["role"] == "Learner"}
    learned = _since_last_start(run, LEARNED)
    for learner, start in starts.items():
        known = {match["key"] for _, match in learned if match["agent"] == learner}
        missed = [(line, match) for line, match in learned if line.time_ns <= due_ns and match["key"] not in known]
        if missed:
            line, match = missed[0]
            instances = {match["key"] for _, match in missed}
            text = (
                f"learner {learner} never learned instance {match['key']}, which learner {match['agent']} learned at "
                f"{line.time_ns / 1e9:.2f} s ({len(instances)} instances are missing)"
            )
            evidence = (line, start) if start.time_ns > line.time_ns else (line,)
            yield run.violation(text, *evidence, rule="never-caught-up", anomaly="Learner left behind")
            return
