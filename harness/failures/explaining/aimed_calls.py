"""Says which calls the faults of a failure were aimed at, and what happened to them."""

from collections.abc import Callable, Iterable

from harness.failures.explaining.clues import STRONG
from harness.failures.explaining.faults import Suspect
from harness.failures.explaining.subject import Subject
from harness.failures.explaining.trials import is_shrunk
from harness.record.rows import RecordedRun
from harness.text.plurals import count
from harness.text.times import instant
from nemesis.backend_interface import Evidence
from nemesis.faults import Fault
from nemesis.triggers import event_of
from nemesis.triggers.single_call import CALL, FILE_WAYS, cell_of
from nemesis.triggers.sites import moment_of

MAX_CALLS = 2
_UNPROVEN = "`torture shrink` shows whether the failure needs that."
_NOUNS = {"create": "creation", "truncate": "truncation", "remove": "removal", "allocate": "allocation"}
_PREPOSITIONS = {"write": "to", "read": "from", "allocate": "for"}
_OUTCOMES = {
    "eio-once": "failed with EIO",
    "eio-onward": "failed with EIO, and the disk kept failing",
    "enospc-once": "ran out of space (ENOSPC)",
    "enospc-onward": "ran out of space (ENOSPC), and the disk stayed full",
    "short-write": "stored only a part, and returned that count",
}


def describe_aimed_calls(
    subject: Subject, suspects: Iterable[Suspect], passes_without: Callable[[int], bool]
) -> list[str]:
    """One sentence for each of the last failed calls without which the run passes, or else for each such crash.

    ``passes_without`` reruns the plan without the fault of that index. That shifts all that follows, so it proves
    little unless the plan is shrunk. Otherwise only the last such call is named, and it is not blamed.
    """
    blamed = {one.fault.index: one.fault for one in suspects if one.weight >= STRONG}
    errors: dict[int, str] = {}
    crashes: dict[int, str] = {}
    for row in RecordedRun(subject.run.directory).faults():
        if CALL not in row.evidence or row.fault not in blamed or row.fault >= len(subject.plan.faults):
            continue
        fault = blamed[row.fault]
        planned = subject.plan.faults[row.fault]
        cell = cell_of(planned)
        node = row.evidence["triggered_by"]
        if cell is None or cell.way not in FILE_WAYS or not fault.hit(node):
            continue
        call = _call_in_words(row.evidence[CALL])
        if cell.way in _OUTCOMES:
            text = f"{node}'s {call} {_OUTCOMES[cell.way]}"
            if cell.way.endswith("-onward"):
                text += f" until {instant(fault.end_ns)}"
            errors[row.fault] = f"At {instant(fault.start_ns)}, {text}."
        else:
            owner = "its" if fault.nodes == (node,) else f"{node}'s"
            crashes[row.fault] = f"At {instant(fault.start_ns)}, {fault} right {_side(planned)} {owner} {call}."
    for sentences in (errors, crashes):
        latest = list(sentences)[-MAX_CALLS:]
        if confirmed := [sentences[index] for index in latest if passes_without(index)]:
            return confirmed if is_shrunk(subject) else [f"{confirmed[-1]} {_UNPROVEN}"]
    return []


def _side(fault: Fault) -> str:
    return "before" if moment_of(event_of(fault.trigger)) else "after"


def _call_in_words(call: Evidence) -> str:
    """Such as "write of 40 bytes to wal/7.log at offset 512"."""
    operation: str = call["operation"]
    words = [_NOUNS.get(operation, operation)]
    if "bytes" in call:
        words.append(f"of {count(call['bytes'], 'byte')}")
    paths = ("its data directory" if path == "." else path for path in call["paths"])
    words += [_PREPOSITIONS.get(operation, "of"), " to ".join(paths)]
    if "offset" in call:
        words.append(f"at offset {call['offset']:,}")
    return " ".join(words)
