"""Export a run's history as Jepsen's ``history.edn`` or as native JSON lines."""

from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import msgspec

from harness.checkers.case import Case
from harness.checkers.model import LOCAL_READ
from harness.errors import UserError
from harness.foreign.histories.native import NativeEvent
from harness.host.ownership import claim_outputs, write_output
from harness.programs.checks.consistency import final_reads_ns
from harness.programs.checks.facts import note
from harness.record.rows import NO_NODE, Operation, RecordedRun
from harness.stored.plans import load_plan
from harness.system_kind import kind_for

Metadata = dict[str, Any]
"""Fields of the first event that say how the run was checked: ``model``, ``level``, ``init`` and ``final_reads_ns``."""


def edn_value(value: Any) -> str:
    """A value as EDN text. Strings stay strings, also as keys of maps, so that reading it back gives the same value."""
    if value is None:
        return "nil"
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, (int, float)):
        return repr(value)
    if isinstance(value, str):
        escaped = value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n").replace("\t", "\\t")
        return f'"{escaped}"'
    if isinstance(value, dict):
        return "{" + ", ".join(f"{edn_value(key)} {edn_value(item)}" for key, item in value.items()) + "}"
    return "[" + " ".join(edn_value(item) for item in value) + "]"


def edn_lines(history: Iterable[Operation], *, keyed: bool = True, metadata: Metadata | None = None) -> Iterator[str]:
    """One EDN map per line, as Jepsen's checkers read them.

    With ``keyed``, values are ``[key value]`` as in ``jepsen.independent``; otherwise the key is in ``:key``. A
    compare-and-set that found another value is ``:fail``, which in Jepsen means that it had no effect. Anything that
    Jepsen's format cannot express goes into fields of the ``torture`` namespace.
    """
    for index, op in enumerate(history):
        type_ = op.type
        fields = {} if op.seen is None else {"seen": op.seen}
        if op.f == "cas" and op.type == "ok" and op.applied is False:
            type_ = "fail"
            fields = {"applied": False, "seen": op.seen}
        value = edn_value(op.value)
        shown = f"[{edn_value(op.key)} {value}]" if keyed else value
        extra = "" if keyed else f", :key {edn_value(op.key)}"
        if index == 0 and metadata:
            fields |= metadata
        for name, item in fields.items():
            extra += f", :torture/{name.replace('_', '-')} {edn_value(item)}"
        error = f", :error {edn_value(op.error)}" if op.error else ""
        yield (
            f"{{:type :{type_}, :f :{op.f}, :value {shown}, :process {op.process}, "
            f":time {op.time_ns}, :index {index}{extra}{error}}}"
        )


def native_lines(history: Iterable[Operation], metadata: Metadata | None = None) -> Iterator[bytes]:
    """One JSON object per line, with all recorded fields."""
    encode = msgspec.json.Encoder().encode
    for index, op in enumerate(history):
        yield encode(
            NativeEvent(
                type=op.type,
                process=op.process,
                f=op.f,
                key=op.key,
                value=op.value,
                index=index,
                time_ns=op.time_ns,
                intended_ns=op.intended_ns or None,
                error=op.error,
                node=None if op.node == NO_NODE else op.node,
                applied=op.applied,
                seen=msgspec.UNSET if op.seen is None and op.applied is not False else op.seen,
                **(metadata if metadata and index == 0 else {}),
            )
        )


def write_edn(
    path: Path, history: Iterable[Operation], *, keyed: bool = True, metadata: Metadata | None = None
) -> None:
    with path.open("w", encoding="utf-8") as file:
        file.writelines(f"{line}\n" for line in edn_lines(history, keyed=keyed, metadata=metadata))


def write_native(path: Path, history: Iterable[Operation], *, metadata: Metadata | None = None) -> None:
    with path.open("wb") as file:
        file.writelines(line + b"\n" for line in native_lines(history, metadata))


def export_run(directory: Path, target: Path) -> None:
    """Write a run's history in the format that the target's suffix names. Raises UserError."""
    case = Case(RecordedRun(directory), load_plan(directory / "plan.json"))
    # Omit local reads, which may be stale by design.
    # Export results caused by an injected corruption as indeterminate (info).
    excused = {(call.process, call.seq) for call in case.calls if call.index in case.excused}
    history = [
        msgspec.structs.replace(op, type="info") if op.type == "ok" and (op.process, op.seq) in excused else op
        for op in case.main_operations
        if op.f != LOCAL_READ
    ]
    metadata = _metadata(case)
    if target.suffix == ".edn":
        lines: Iterable[bytes] = map(str.encode, edn_lines(history, metadata=metadata))
    elif target.suffix == ".jsonl":
        lines = native_lines(history, metadata)
    else:
        raise UserError(f"--export {target}: the name must end in .edn (for Jepsen's tools) or .jsonl (native)")
    try:
        claim_outputs(target.parent, [target.name], "--export")
        write_output(target, b"".join(line + b"\n" for line in lines))
    except OSError as error:
        raise UserError(f"cannot write {target}: {error.strerror}") from error


def _metadata(case: Case) -> Metadata:
    own_model = kind_for(case.plan).history_model
    if own_model is not None:
        return {"model": own_model}
    workload = note(case, "workload")
    metadata = {"model": workload.get("model"), "level": workload.get("level"), "final_reads_ns": final_reads_ns(case)}
    if workload.get("init") is not None:
        metadata["init"] = workload["init"]
    return metadata
