"""Assertions in the program itself, written in the JSON-lines format of the Antithesis SDKs.

A `sometimes` or `reachable` assertion that never held does not fail a run: it shows what the run did not reach. The
summary lists these, and a campaign adds them up over its runs.

Rules
-----
* assertion/always: the condition of an `always` assertion is true whenever it is evaluated.
* assertion/unreachable: an `unreachable` assertion is never reached.
"""

import json
import re
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress

import msgspec

from harness.checkers.blackbox.facts import IO_ERRORS
from harness.checkers.case import Case, conclude
from harness.checkers.recording import Recording, listed, shortened
from harness.record.assertions import FOLDER, KEY, PARTS_MAX, Assertion, parse, recorded_lines, truncated
from harness.record.log_lines import LogLine
from harness.record.results import CheckResult, Coverage, Verdict, Violation

NAME = "assertions"
ABOUT = "The program's own Antithesis-style assertions hold."
MAX_NAMED = 5
_DISK_ERROR = re.compile(r"input/output error|no space left on device|\bEIO\b|\bENOSPC\b", re.IGNORECASE)

Seen = tuple[Assertion, str, int, LogLine | None]
"""(assertion, node, incarnation, log line). The line is None unless the assertion was printed to the node's log."""


def check(case: Case) -> CheckResult | None:
    advice = f"was opened over {PARTS_MAX:,} times and then truncated, so assertions were lost; open it for appending"
    unreadable = [f"{FOLDER}/{name} {advice}" for name in truncated(case.run.directory)]
    times_held: Counter[str] = Counter()
    violations: dict[str, Violation] = {}
    names: set[str] = set()
    evaluated: set[str] = set()
    for seen in _assertions(case, unreadable):
        assertion = seen[0]
        names.add(assertion.name)
        forbidden = assertion.assert_type == "reachability" and not assertion.must_hit
        if assertion.hit or forbidden:
            evaluated.add(assertion.name)
        if assertion.hit and (forbidden or (assertion.assert_type == "always" and not assertion.condition)):
            if assertion.name not in violations and not (forbidden and _reports_injected_error(case, seen)):
                violations[assertion.name] = _violation(case, seen, forbidden)
        elif assertion.assert_type == "sometimes":
            times_held[f"sometimes: {assertion.name}"] += assertion.hit and assertion.condition
        elif assertion.must_hit:
            kind = "reachable" if assertion.assert_type == "reachability" else "always"
            times_held[f"{kind}: {assertion.name}"] += assertion.hit
    if not names and not unreadable:
        return None
    never = [label for label, times in times_held.items() if not times and label.partition(": ")[2] not in violations]
    stats = {"assertions": len(names), "never_held": never, "reached": dict(times_held)}
    if unreadable and not violations:
        return CheckResult(NAME, Verdict.INCONCLUSIVE, summary=unreadable[0], violations=(), stats=stats, about=ABOUT)
    summary = f"none of {len(names):,} failed"
    if never:
        more = [f"{len(never) - MAX_NAMED} more"] if len(never) > MAX_NAMED else []
        named = [f"`{shortened(label, 80)}`" for label in never[:MAX_NAMED]]
        summary += f"; never held or reached: {listed(named + more)}"
    coverage = Coverage(len(evaluated), len(names), "assertions", why=summary, optional=True)
    return conclude(NAME, ABOUT, case, (), list(violations.values()), summary, stats, coverage=coverage)


def _reports_injected_error(case: Case, seen: Seen) -> bool:
    """Programs mark their handlers of disk errors as unreachable if their own tests inject no such errors."""
    assertion, name, _, _ = seen
    injected = any(row.kind in IO_ERRORS and name.partition(".")[0] in row.targets for row in case.faults)
    return injected and bool(_DISK_ERROR.search(str(assertion.details)))


def _assertions(case: Case, unreadable: list[str]) -> Iterator[Seen]:
    for name, incarnation, text in recorded_lines(case.run.directory):
        try:
            assertion = parse(text)
            if assertion is not None:
                yield assertion, name, incarnation, None
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            if text.endswith(b"\n") and KEY.encode() in text:
                unreadable.append(f"{FOLDER}/{name}.{incarnation}.jsonl has a line that cannot be read: {error}")
    mentioning = (file for file in case.logs.files if KEY in file.text)
    lines = (line for file in mentioning for line in file.lines if KEY in line.text)
    for line in lines:
        with suppress(msgspec.DecodeError):  # any text may mention the key
            assertion = parse(line.text[max(0, line.text.find("{")) :])
            if assertion is not None:
                yield assertion, line.source, line.incarnation, line
    for path in sorted((case.run.directory / "logs").glob("clients-*.log")):
        for text in (text for text in path.read_bytes().splitlines() if KEY.encode() in text):
            with suppress(msgspec.DecodeError, UnicodeDecodeError):
                assertion = parse(text[max(0, text.find(b"{")) :])
                if assertion is not None:
                    yield assertion, path.stem, 1, None


def _violation(case: Case, seen: Seen, forbidden: bool) -> Violation:
    assertion, name, incarnation, line = seen
    location = assertion.location or {}
    where = f" at {location['file']}:{location.get('begin_line', 0)}" if location.get("file") else ""
    details = f", with {shortened(json.dumps(assertion.details, ensure_ascii=False), 200)}" if assertion.details else ""
    what = "was reached" if forbidden else "was false"
    client = name.startswith("clients-") and name not in case.roster.names
    who = "in a client" if client else f"on {name} (incarnation {incarnation})"
    text = f"`{shortened(assertion.name)}`{where} {what} {who}{details}"
    rule = "assertion/unreachable" if forbidden else "assertion/always"
    violation = Recording(case).violation(text, *([line] if line else []), rule=rule, anomaly="Failed assertion")
    facts = {
        "assertion": assertion.name,
        "incarnation": incarnation,
        "location": location,
        "details": assertion.details,
    }
    return msgspec.structs.replace(violation, agents=() if client else (name,), details=facts)
