"""Adds the checks of revisions and watches to the verdict on an etcd report, and names all that stays unchecked."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from pathlib import PurePosixPath
from typing import Any

from msgspec.structs import replace

from harness.foreign.histories.etcd_changes import Changes
from harness.foreign.histories.etcd_records import Record, reading_record
from harness.foreign.histories.etcd_revisions import Exchange, add_requests, check_reads, check_real_time
from harness.foreign.histories.etcd_watches import Watch
from harness.foreign.histories.events import decode_utf8
from harness.foreign.histories.json_records import json_values, parse_records
from harness.foreign.histories.source import HistorySource
from harness.foreign.histories.task import ReadTask
from harness.foreign.histories.text_file import Part
from harness.record.results import CheckResult, Verdict, Violation
from harness.text.lists import first_few

WATCH_FILE = re.compile(r"(?:^|/)client-\d+/watch\.json$")
CHECKED_REQUESTS = ("txn", "range", "leaseRevoke")
USED_FIELDS = frozenset(
    {
        *("ClientId", "ClientID", "Input", "Output", "Call", "Return", "Type", "Error", "ClientError", "Persisted"),
        *("Txn", "Conditions", "ExpectedRevision", "OperationsOnSuccess", "OperationsOnFailure", "Failure", "Results"),
        *(
            "Range",
            "Start",
            "End",
            "Limit",
            "RangeResponse",
            "KVs",
            "Put",
            "Delete",
            "Deleted",
            "LeaseRevoke",
            "LeaseID",
        ),
        *("Key", "Value", "Hash", "Revision", "ModRevision"),
        *("Request", "WithPrefix", "WithPrevKV", "WithProgressNotify"),
        *("Responses", "IsProgressNotify", "Events", "PrevValue", "IsCreate"),
    }
)
NAMES_SHOWN = 12


def with_etcd_guarantees(result: CheckResult, stored: HistorySource) -> CheckResult:
    """``result``: the verdict on the single keys. Raises FormatError."""
    report = _Report(stored)
    first_of_rule: dict[str, Violation] = {}
    for found in report.violations():
        first_of_rule.setdefault(found.rule, found)
    broken = tuple(first_of_rule.values())
    events = sum(len(watch.events) for watch in report.watches)
    revisions = sum(bool(exchange.revision or exchange.reads) for exchange in report.exchanges)
    stats = result.stats | {"watches": len(report.watches), "watch_events": events, "replies_with_revision": revisions}
    notes = [*result.stats.get("notes", ()), *report.notes()]
    leads = bool(broken) and result.verdict is not Verdict.FAIL
    notes += [f"also wrong: {found.sentence}" for found in broken[leads:]]
    if notes:
        stats["notes"] = notes
    if leads:
        return replace(result, verdict=Verdict.FAIL, summary=broken[0].sentence, violations=broken, stats=stats)
    summary = result.summary
    if result.verdict is Verdict.PASS:
        summary += f"; the revisions of {revisions:,} replies and {events:,} watch events keep etcd's guarantees"
    return replace(result, summary=summary, violations=result.violations + broken, stats=stats)


class _Report:
    def __init__(self, stored: HistorySource) -> None:
        self._stored = stored
        self._notes: list[str] = []
        self._unused_fields: set[str] = set()
        self._unchecked_requests: Counter[str] = Counter()
        self.exchanges: list[Exchange] = []
        self.watches: list[Watch] = []
        for part in stored.parts:
            self._read_requests(part)
        self._unread = []
        for name in stored.other_files:
            if WATCH_FILE.search(name):
                self._read_watches(stored.open_other(name))
            else:
                self._unread.append(name)

    def _read_requests(self, part: Part) -> None:
        for row, line in parse_records([part.open().read()], ReadTask(part.name, [])):
            with reading_record(part.name, line):
                self.exchanges.append(Exchange(row, _source(part, line)))
                kind = str(row["Input"].get("Type"))
            if kind in CHECKED_REQUESTS:
                self._find_unused_fields(row)
            else:
                self._unchecked_requests[kind] += 1

    def _read_watches(self, part: Part) -> None:
        part.expect_limits(bracketed=True)
        task = ReadTask(part.name, [])
        for row, line in json_values(decode_utf8(part.open().read(), part.name), task):
            if isinstance(row, dict) and "Request" in row:
                with reading_record(part.name, line):
                    self.watches.append(Watch(row, _source(part, line)))
                self._find_unused_fields(row)
            elif row:
                task.note("not checked, because its records do not say what was watched")
        self._notes += [f"{part.name}: {note}" for note in task.notes]

    def _find_unused_fields(self, row: Record) -> None:
        values: list[Any] = [row]
        while values:
            value = values.pop()
            if isinstance(value, list):
                values += value
            elif isinstance(value, dict):
                self._unused_fields.update(str(name) for name in value.keys() - USED_FIELDS if value[name])
                values += [value[name] for name in value.keys() & USED_FIELDS]

    def violations(self) -> Iterator[Violation]:
        changes = Changes(has_all_clients=self._stored.has_client_folders)
        events = [event for watch in self.watches for event in watch.events]
        yield from add_requests(changes, self.exchanges)
        yield from check_real_time(self.exchanges)
        seen = [change for exchange in self.exchanges for change in exchange.seen]
        seen += [change for event in events for change in (event.change, event.previous) if change]
        for change in seen:
            yield from changes.add(change)
        for exchange in self.exchanges:
            yield from check_reads(changes, exchange)
        marks_creations = any(event.is_create is not None for event in events)
        for watch in self.watches:
            yield from watch.check(changes, marks_creations)

    def notes(self) -> Iterator[str]:
        yield from self._notes
        if not self._stored.has_client_folders:
            yield "watches were not checked; for that, pass the folder that holds client-*/"
        if self._unread:
            yield f"files that were not read: {first_few(_grouped(self._unread), NAMES_SHOWN)}"
        if self._unchecked_requests:
            counts = [f"{count} {kind}" for kind, count in sorted(self._unchecked_requests.items())]
            yield f"requests that were not checked: {first_few(counts, NAMES_SHOWN)}"
        if self._unused_fields:
            yield f"fields that were not checked: {first_few(sorted(self._unused_fields), NAMES_SHOWN)}"


def _source(part: Part, line: int) -> str:
    return f"{'/'.join(PurePosixPath(part.name).parts[-2:])}:{line}"


def _grouped(names: Iterable[str]) -> list[str]:
    """A server's data directory is named as a whole."""
    return list(dict.fromkeys(re.sub(r"((?:^|/)server-[^/]*/).*", r"\1", name) for name in names))
