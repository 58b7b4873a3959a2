"""Two bugs leave a server that never completes its join. Its log and the leader's tell them apart."""

import re
from collections import defaultdict
from pathlib import Path

from harness.record.results import Violation

_JOIN_OUTCOME = re.compile(r"adding (\w+) \(.*\) to cluster \w+ (.*)")
_IN_PROGRESS = "failed (in progress)"
LEAST_REQUESTS = 5
"""A joiner asks once a second, and a healthy join ends sooner."""


def join_stays_in_progress(violation: Violation, run: Path) -> bool:
    """A leader has answered all of a joiner's last requests with "in progress"."""
    for log in (run / "logs").glob("n*.log"):
        outcomes: dict[str, list[str]] = defaultdict(list)
        for server, outcome in _JOIN_OUTCOME.findall(log.read_text("utf-8", "replace")):
            outcomes[server].append(outcome.strip())
        if any(answers[-LEAST_REQUESTS:] == [_IN_PROGRESS] * LEAST_REQUESTS for answers in outcomes.values()):
            return True
    return False


def joiner_leads(violation: Violation, run: Path) -> bool:
    """The stuck node was elected in the incarnation in which it began to join, so its peers count it as a member."""
    logs = (log for node in violation.agents for log in (run / "logs").glob(f"{node}.*.log"))
    outputs = (log.read_text("utf-8", "replace") for log in logs)
    return any("learned cluster ID" in output and "elected leader" in output for output in outputs)
