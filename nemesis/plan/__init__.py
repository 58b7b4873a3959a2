"""Plans: reading, validating, scaling and writing them.

Import their types from here too; ``data.py`` defines them.
"""

import json
import re
from collections.abc import Callable
from functools import cache
from itertools import islice
from pathlib import Path
from typing import Any, get_args, get_type_hints

import msgspec

from nemesis.faults import KINDS, Fault, Parameter
from nemesis.plan.client_script import Call
from nemesis.plan.clock_range import clock_problems
from nemesis.plan.clockless_steps import Step
from nemesis.plan.data import *  # noqa: F403
from nemesis.plan.data import FUNCTIONS, PLAN_VERSION, Costs, Pace, Plan, Plant, Storm, SystemUsed, members
from nemesis.plan.json_depth import MAX_DEPTH, Nesting
from nemesis.plan.reproducer import FailingBuild, Packs, Reproducer, SourceLine, Symptom
from nemesis.plan.shorthand import ShorthandError, expand
from nemesis.plan.validation import problems
from nemesis.suggest import unknown_name

MAX_FAULTS = 100_000
MAX_PLAN_BYTES = 64 << 20
MAX_PROBLEMS = 20
_OMITTED_IF_UNUSED = (
    "recorded_by",
    "system",
    "costs",
    "storm",
    "reproducer",
    "virtual",
    "pace",
    "steps",
    "calls",
    "cluster.reads",
    "cluster.spares",
    "cluster.names",
    "cluster.roles",
    "cluster.shared_localhost",
    "cluster.shared_unix_sockets",
    "limits.checksum_every",
    "workload.bound",
    "workload.malformed",
    "workload.pinned",
    "workload.stand_ins",
    "workload.extras",
    "workload.examples",
    "workload.quick_ending",
    "workload.slows_down",
)
_UNUSED_VALUES = {"cluster.reads": "log"}
"""Any other field is unused while it is empty."""


class PlanError(ValueError):
    """An invalid plan. Each of ``problems`` is one line that names a field and its mistake."""

    def __init__(self, where: str, problems: list[str]) -> None:
        lines = [f"{where} is not a valid plan:"]
        for problem in problems[:MAX_PROBLEMS]:
            shortened = problem if len(problem) < 1000 else f"{problem[:500]} … {problem[-400:]}"
            lines.append(shortened)
        if len(problems) > MAX_PROBLEMS:
            lines.append(f"… and more; only the first {MAX_PROBLEMS} are listed")
        super().__init__("\n  ".join(lines))
        self.where = where
        self.problems = problems


def validate(plan: Plan, where: str = "the plan") -> None:
    """Check what the types cannot express. Raises PlanError with all problems found."""
    if plan.version != PLAN_VERSION:
        raise PlanError(where, [_version_problem(plan.version)])
    mistakes = list(islice(problems(plan, members(plan.cluster), FUNCTIONS), MAX_PROBLEMS + 1))
    mistakes = mistakes or list(clock_problems(plan))
    if mistakes:
        raise PlanError(where, mistakes)


def read_plan_bytes(path: Path) -> bytes:
    """Read a plan file, up to one byte over the size limit, so that ``decode_plan`` can reject an oversized one."""
    with path.open("rb") as file:
        return file.read(MAX_PLAN_BYTES + 1)


def decode_plan(
    data: bytes, where: str = "the plan", complete: Callable[[dict[str, Any]], dict[str, Any]] | None = None
) -> Plan:
    """Decode and validate a plan, or raise PlanError. ``where`` names it in errors; ``complete`` fills in omissions.

    It reads only today's format. Stored plans are read through ``harness.stored.plans``.
    """
    if len(data) > MAX_PLAN_BYTES:
        limits = f"{MAX_PLAN_BYTES >> 20} MB (and {MAX_FAULTS:,} faults)"
        raise PlanError(where, [f"the file is larger than the limit of {limits}; split it into shorter plans"])
    encoding = json.detect_encoding(data)
    if encoding != "utf-8":  # a byte-order mark, or UTF-16, as Windows saves text
        data = data.decode(encoding, "replace").encode("utf-8", "replace")
    _check_size_limits(data, where)
    try:
        written = expand(msgspec.json.Decoder(float_hook=float).decode(data), Plan())
        plan = msgspec.convert(complete(written) if complete and isinstance(written, dict) else written, Plan)
    except ShorthandError as error:
        raise PlanError(where, [str(error)]) from None
    except msgspec.ValidationError as error:
        raise PlanError(where, [_newer_version(data) or _type_problem(str(error))]) from None
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise PlanError(where, [_json_problem(str(error), data)]) from None
    validate(plan, where)
    return plan


class _RawFaults(msgspec.Struct):
    faults: list[msgspec.Raw] = []


def _check_size_limits(data: bytes, where: str) -> None:
    if Nesting().too_deep_at(data) is not None:
        raise PlanError(where, [f"values are nested more deeply than the limit of {MAX_DEPTH} levels"])
    try:
        count = len(msgspec.json.decode(data, type=_RawFaults).faults)
    except msgspec.DecodeError, UnicodeDecodeError:
        return  # the full decoding that follows reports the error
    if count > MAX_FAULTS:
        raise PlanError(where, [f"faults: {count:,} are more than the limit of {MAX_FAULTS:,}; split the plan"])


def _version_problem(version: int) -> str:
    return (
        f"version: the plan has version {version}, but this harness reads version {PLAN_VERSION}; use the release "
        "that wrote it"
    )


def _newer_version(data: bytes) -> str:
    """An error message if the plan has a newer format version, which would explain its unknown fields; otherwise ""."""
    try:
        plan = msgspec.json.decode(data)
    except msgspec.DecodeError:
        return ""
    version = plan.get("version") if isinstance(plan, dict) else None
    if isinstance(version, int) and version > PLAN_VERSION:
        return _version_problem(version)
    return ""


def _type_problem(text: str) -> str:
    """``Expected `int`, got `str` - at `$.faults[3].at_ns` `` becomes ``faults[3].at_ns: expected int, got str``."""
    what, _, path = text.partition(" - at `")
    path = path.rstrip("`").removeprefix("$").removeprefix(".")
    what = what.replace("`", "")
    if unknown := re.fullmatch(r"Object contains unknown field (\S+)", what):
        what = unknown_name("field", unknown[1], _fields_at(path))
    elif unknown := re.fullmatch(r"Invalid enum value '(.*)'", what):
        what = unknown_name("value", unknown[1], _choices_at(path))
    return f"{path or 'top level'}: {what[0].lower()}{what[1:]}"


def _fields_at(path: str) -> tuple[str, ...]:
    """The field names of the record at a path such as ``faults[3]`` or ``cluster``."""
    record: Any = Plan
    # A record's type is that of its value in the default plan, which has no value for these.
    optional = {
        "faults": Fault,
        "steps": Step,
        "calls": Call,
        "mutant": Plant,
        "system": SystemUsed,
        "costs": Costs,
        "storm": Storm,
        "pace": Pace,
        "reproducer": Reproducer,
        "symptoms": Symptom,
        "lines": SourceLine,
        "build": FailingBuild,
        "packs": Packs,
    }
    for name in re.findall(r"[a-z_]+", path):
        record = optional.get(name) or type(getattr(Plan(), name))
    return tuple(record.__struct_fields__)


def _choices_at(path: str) -> tuple[str, ...]:
    """The strings that the field at ``path`` may hold."""
    parent, _, name = path.rpartition(".")
    if parent.startswith("steps["):
        return get_args(get_type_hints(Step)[name])
    record: Any = type(getattr(Plan(), parent)) if parent else Plan
    return get_args(get_type_hints(record)[name])


def _json_problem(text: str, data: bytes) -> str:
    if not data.strip():
        return "not JSON: the file is empty"
    place = re.search(r"\(byte (\d+)\)", text)
    if place is None and "truncated" not in text:
        return f"not JSON: {text}"
    before = data[: int(place[1])] if place else data
    text = text if place else "the text ends too early"
    line = before.count(b"\n") + 1
    column = len(before) - before.rfind(b"\n")
    return f"line {line}, column {column}: not JSON: {text}"


def longest_operation_ns(plan: Plan) -> int:
    """How long operations can go on after the load stops. One may wait for a client, and then for its answer."""
    timeouts = 1 if plan.workload.max_waiting else 2
    return timeouts * plan.timing.operation_timeout_ns


def scaled(plan: Plan, factor: float) -> Plan:
    """Slow a plan down by ``factor``: times, lengths and timeouts × factor, rates ÷ factor.

    ``timing.scale`` is divided by the factor, so ``scaled(plan, plan.timing.scale)`` is the plan for real processes and
    needs no further scaling. Parameters stay within the bounds of their kind. Raises ValueError unless factor > 0.
    """
    if not factor > 0:
        raise ValueError(f"factor must be positive, not {factor}")
    return msgspec.structs.replace(
        _scaled_times(plan, factor),
        timing=msgspec.structs.replace(_scaled_times(plan.timing, factor), scale=plan.timing.scale / factor),
        workload=msgspec.structs.replace(plan.workload, rate=plan.workload.rate / factor),
        network=_scaled_times(plan.network, factor),
        costs=plan.costs and _scaled_costs(plan.costs, factor),
        disk=_scaled_times(plan.disk, factor),
        faults=tuple(_scaled_fault(fault, factor) for fault in plan.faults),
        calls=tuple(_scaled_times(call, factor) for call in plan.calls),
    )


def _scaled_times[Timed: msgspec.Struct](record: Timed, factor: float) -> Timed:
    """Scale the fields that hold nanoseconds, except for None and -1 ("forever")."""
    names = _time_fields(record.__struct_fields__)
    times = {name: round(ns * factor) for name in names if (ns := getattr(record, name)) and ns > 0}
    return msgspec.structs.replace(record, **times)


@cache
def _time_fields(names: tuple[str, ...]) -> list[str]:
    return [name for name in names if "_ns" in name]


def _scaled_costs(costs: Costs, factor: float) -> Costs:
    bandwidth = round(costs.link_bytes_per_second / factor)
    return msgspec.structs.replace(_scaled_times(costs, factor), link_bytes_per_second=bandwidth)


def _scaled_fault(fault: Fault, factor: float) -> Fault:
    params: dict[str, Parameter] = dict(fault.params)
    for name, spec in KINDS[fault.kind].params.items():
        value = params.get(name, spec.default)
        if isinstance(value, str) or not name.endswith(("_ns", "per_second")):
            continue
        stretched = value * factor if name.endswith("_ns") else value / factor
        low = spec.lowest if spec.lowest is not None else stretched
        high = spec.highest if spec.highest is not None else stretched
        params[name] = round(min(max(stretched, low), high))
    return msgspec.structs.replace(_scaled_times(fault, factor), params=params)


def encode_plan(plan: Plan) -> bytes:
    """Encode a plan for ``decode_plan``.

    Defaults are written out, so that the plan keeps its meaning if they change. The fields of optional features are
    omitted while they are unused.
    """
    fields = msgspec.to_builtins(plan)
    for path in _OMITTED_IF_UNUSED:
        part, _, name = path.rpartition(".")
        record = fields[part] if part else fields
        if not record[name] or record[name] == _UNUSED_VALUES.get(path):
            del record[name]
    return msgspec.json.format(msgspec.json.encode(fields), indent=2) + b"\n"
