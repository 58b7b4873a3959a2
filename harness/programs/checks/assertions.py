"""Assertions in the program itself, written in the JSON-lines format of the Antithesis SDKs.

A `sometimes` or `reachable` assertion that never held does not fail a run: it shows what the run did not reach. The
summary lists these, and a campaign adds them up over its runs.

Rules
-----
* assertion/always: the condition of an `always` assertion is true whenever it is evaluated.
* assertion/unreachable: an `unreachable` assertion is never reached.
"""

import json
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

import msgspec

from harness.checkers.case import Case, conclude
from harness.checkers.recording import Recording
from harness.host.files import names_in
from harness.programs.checks.disk_faults import DISK_ERROR, io_errors, met_io_error
from harness.record.assertions import FOLDER, KEY, PARTS_MAX, Assertion, parse, recorded_lines, truncated
from harness.record.excuses import Excuse, notable
from harness.record.log_lines import LogLine
from harness.record.results import CheckResult, Coverage, Verdict, Violation
from harness.text.abridging import shortened
from harness.text.lists import joined

NAME = "assertions"
ABOUT = "The program's own Antithesis-style assertions hold."
MAX_NAMED = 5


class _Event(NamedTuple):
    """One evaluation or declaration of an assertion."""

    assertion: Assertion
    source: str
    """The node, the node's process or the client process that wrote it."""
    incarnation: int = 1
    line: LogLine | None = None
    """Set if it was printed to a node's log."""


def check(case: Case) -> CheckResult | None:
    reader = _Reader(case)
    times_held: Counter[tuple[str, str]] = Counter()  # by kind and name, for those that must hold at least once
    violations: dict[str, Violation] = {}
    excused: list[Excuse] = []
    names: set[str] = set()
    evaluated: set[str] = set()
    for event in reader.events():
        assertion = event.assertion
        kind = _kind(assertion)
        names.add(assertion.name)
        if assertion.hit or kind == "unreachable":
            evaluated.add(assertion.name)
        if _has_failed(assertion):
            if _reports_injected_error(case, event):
                text = f"{event.source} reached `{shortened(assertion.name)}`"
                excused.append(notable("error/unreachable-disk-error", text, symptom=shortened(assertion.name)))
            elif assertion.name not in violations:
                violations[assertion.name] = _violation(case, event)
        elif kind == "sometimes" or assertion.must_hit:
            held = assertion.hit and (assertion.condition or kind != "sometimes")
            times_held[kind, assertion.name] += 1 if held else 0
    if not names and not reader.problems:
        return None

    reached = {f"{kind}: {name}": times for (kind, name), times in times_held.items()}
    never = [f"{kind}: {name}" for (kind, name), times in times_held.items() if not times and name not in violations]
    stats = {"assertions": len(names), "never_held": never, "reached": reached}
    if reader.problems and not violations:
        return CheckResult(NAME, Verdict.INCONCLUSIVE, reader.problems[0], stats=stats, about=ABOUT)
    summary = _summary(len(names), never)
    coverage = Coverage(len(evaluated), len(names), "assertions", why=summary, optional=True)
    return conclude(NAME, ABOUT, case, (), list(violations.values()), summary, stats, coverage, excused)


def _kind(assertion: Assertion) -> str:
    """The SDK function that made the assertion. The format has one type for `reachable` and `unreachable`."""
    if assertion.assert_type == "reachability":
        return "reachable" if assertion.must_hit else "unreachable"
    return "sometimes" if assertion.assert_type == "sometimes" else "always"


def _has_failed(assertion: Assertion) -> bool:
    if assertion.assert_type == "always":
        return assertion.hit and not assertion.condition
    return assertion.hit and _kind(assertion) == "unreachable"


def _summary(count: int, never_held: list[str]) -> str:
    summary = f"none of {count:,} failed"
    named = [f"`{shortened(label, 80)}`" for label in never_held[:MAX_NAMED]]
    if len(never_held) > MAX_NAMED:
        named.append(f"{len(never_held) - MAX_NAMED} more")
    return f"{summary}; never held or reached: {joined(named)}" if named else summary


def _reports_injected_error(case: Case, event: _Event) -> bool:
    """Programs mark their handlers of disk errors as unreachable if their own tests inject no such errors."""
    if _kind(event.assertion) != "unreachable":
        return False
    details = str(event.assertion.details)
    if not DISK_ERROR.search(details):
        return False
    if event.line is None:  # the SDK's files have no times
        return bool(io_errors(case, event.source, case.ended_ns))
    return met_io_error(case, event.source, case.started_ns + event.line.time_ns) is not None


class _Reader:
    """Streams a run's assertions. Once ``events`` is exhausted, ``problems`` says which could not be read."""

    def __init__(self, case: Case) -> None:
        self._case = case
        self._directory = case.run.directory
        why = f"was opened over {PARTS_MAX:,} times and then truncated, so assertions were lost; open it for appending"
        self.problems = [f"{FOLDER}/{name} {why}" for name in truncated(self._directory)]

    def events(self) -> Iterator[_Event]:
        yield from self._in_sdk_files()
        yield from self._in_node_logs()
        yield from self._in_client_logs()

    def _in_sdk_files(self) -> Iterator[_Event]:
        for source, incarnation, text in recorded_lines(self._directory):
            try:
                if assertion := parse(text):
                    yield _Event(assertion, source, incarnation)
            except (msgspec.DecodeError, UnicodeDecodeError) as error:
                cut_off_by_kill = not text.endswith(b"\n")
                if KEY.encode() in text and not cut_off_by_kill:
                    file = f"{FOLDER}/{source}.{incarnation}.jsonl"
                    self.problems.append(f"{file} has a line that cannot be read: {error}")

    def _in_node_logs(self) -> Iterator[_Event]:
        for file in self._case.logs.files:
            if not file.contains(KEY):
                continue
            for line in file.lines:
                text = line.text.encode()
                # JSON has no escape such as the ``\x{fc}`` that stands for a byte that is not UTF-8.
                if assertion := _parse_logged(text) or _parse_logged(text.replace(rb"\x{", rb"\\x{")):
                    yield _Event(assertion, line.source, line.incarnation, line)

    def _in_client_logs(self) -> Iterator[_Event]:
        for name in names_in(f"{self._directory}/logs"):
            if not name.startswith("clients-") or not name.endswith(".log"):
                continue
            logged = (self._directory / "logs" / name).read_bytes()
            for text in logged.splitlines() if KEY.encode() in logged else ():
                if assertion := _parse_logged(text):
                    yield _Event(assertion, name.removesuffix(".log"))


def _parse_logged(line: bytes) -> Assertion | None:
    """The assertion after a logger's prefix. Any text may mention the key, so a line that is not JSON is no problem."""
    if KEY.encode() in line:
        _prefix, brace, rest = line.partition(b"{")
        with suppress(msgspec.DecodeError, UnicodeDecodeError):
            return parse(brace + rest)
    return None


def _violation(case: Case, event: _Event) -> Violation:
    assertion, name, incarnation, line = event
    forbidden = _kind(assertion) == "unreachable"
    location = assertion.location or {}
    where = f" at {location['file']}:{location.get('begin_line', 0)}" if location.get("file") else ""
    details = f", with {shortened(json.dumps(assertion.details, ensure_ascii=False), 200)}" if assertion.details else ""
    what = "was reached" if forbidden else "was false"
    client = name.startswith("clients-") and name not in case.roster.names
    who = "in a client" if client else f"on {name} (incarnation {incarnation})"
    text = f"`{shortened(assertion.name)}`{where} {what} {who}{details}"
    rule = "assertion/unreachable" if forbidden else "assertion/always"
    evidence = [line] if line else []
    violation = Recording(case).violation(text, *evidence, rule=rule, anomaly="Failed assertion")
    facts = {
        "assertion": assertion.name,
        "incarnation": incarnation,
        "location": location,
        "details": assertion.details,
    }
    return msgspec.structs.replace(violation, agents=() if client else (name,), details=facts)
