"""Explains a failed run of any system. Its kind does the work, and is imported only then."""

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import msgspec

from harness.record.explanation import Explanation, write_explanation
from harness.record.redaction.masking import Mask
from harness.runs.run_secrets import secrets_of_run
from harness.system_kind import kind_for
from nemesis.plan import Plan
from nemesis.plan.reproducer import Symptom

MAX_LINES = 40
Progress = Callable[[str], None]


def explain_run(plan: Plan, run: Path, symptom: Symptom | None, scratch: Path, progress: Progress) -> Explanation:
    """Explain a failed run as its kind of system does, and save the result there if that is possible."""
    explanation = kind_for(plan).explain(plan, run, symptom, scratch, progress)
    if kind_for(plan).system_file(plan):  # the record may be older than what is known about its secrets
        mask = Mask(secrets_of_run(plan, run))
        explanation = msgspec.convert(mask.nested(msgspec.to_builtins(explanation)), Explanation)
    with suppress(OSError):
        write_explanation(run, explanation)
    return explanation
