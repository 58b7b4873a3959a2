"""The arguments that the public functions share."""

import os
from collections.abc import Mapping, Sequence
from typing import Any, TypedDict

import msgspec

from harness.errors import UserError
from harness.systems.loading.user_code import stored_checker
from harness.systems.own_code.own_files import is_own_file
from harness.systems.system import System
from nemesis.faults import KINDS, Fault
from nemesis.faults.custom import CUSTOM, NOT_GENERATED
from nemesis.plan import Plan
from nemesis.plan.durations import positive_duration
from nemesis.suggest import did_you_mean
from nemesis.user_code import UserCode
lazy from harness.runs.written_code import with_fault_code

PathLike = str | os.PathLike[str]
SystemLike = System | type | PathLike | None
"""The class derives from ``System``, or from ``paxos_impl.StateMachine``."""
Duration = str | float


class Options(TypedDict, total=False):
    """The options of a run. Each has the meaning of the command-line option of the same name."""

    duration: Duration | None
    """How long the load and the faults last: ``"20s"``, or seconds."""
    faults: str | Sequence[str] | Sequence[Fault] | Sequence[Mapping[str, Any]] | None
    """The kinds of fault to generate, ``"kill,partition"`` or ``"none"``. Or the faults themselves: a list of
    ``Fault``, or of dicts as in a plan file. There, your own fault's class or object can be the ``kind``."""
    checkers: Sequence[object] | None
    """Your own checks, beside the system's: functions of ``run``, ``Checker`` classes, or ``"FILE.py:name"``."""
    plan: Plan | PathLike | None
    """A plan or plan file to run instead of a generated one."""
    seed: int | None
    """The seed of the plan; in a campaign, of the first plan."""
    strategy: str | None
    """The strategy that generates the plans."""
    settings: Mapping[str, Any] | Sequence[str] | None
    """Values for the system's ``settings``, like ``--set``."""
    workload: PathLike | None
    """A workload's name, or a file with a ``Workload`` class."""
    nodes: int | None
    """The number of nodes."""
    clients: int | None
    """The number of clients."""
    rate: float | None
    """Operations per second; 0: as fast as the system answers."""
    keys: int | None
    """The number of keys."""
    mix: str | Mapping[str, float] | None
    """The share of each operation: ``{"read": 0.9, "write": 0.1}``."""
    settle: Duration | None
    """How long the system may take to recover after the last fault."""
    name: str | None
    """The name of the run's folder in the store."""
    mutant: str | None
    """Built-in Paxos only: a bug to plant."""
    deployment: str | None
    """Built-in Paxos only: ``collapsed`` or ``classic``."""
    reads: str | None
    """Built-in Paxos only: ``log``, ``index`` or ``lease``."""
    value_bytes: int | None
    """Built-in Paxos only: the size of written values."""
    disk: str | None
    """Built-in Paxos only: ``disk`` or ``memory``."""


def normalized(options: Mapping[str, Any]) -> dict[str, Any]:
    """Validate the options that are not None and convert them to a canonical form.

    That form has ``duration_ns``, ``settle_ns``, ``kinds`` for names of fault kinds, ``faults`` for explicit faults,
    and ``settings`` as NAME=VALUE strings. Raises UserError.
    """
    given = {name: value for name, value in options.items() if value is not None}
    known = Options.__annotations__
    for name in given.keys() - known.keys():
        raise UserError(f"unknown option {name!r}{did_you_mean(name, known)}; the options are {', '.join(known)}")
    for name in ("duration", "settle"):
        if name in given:
            given[f"{name}_ns"] = nanoseconds(name, given.pop(name))
    check_positive(**{name: given.get(name) for name in ("nodes", "clients", "keys", "value_bytes")})
    if not isinstance(given.get("seed", 0), int):
        raise UserError(f"seed: {given['seed']!r} is not an integer")
    faults = given.get("faults")
    if faults is not None and all(isinstance(fault, str) for fault in faults):
        given["kinds"] = fault_kinds(given.pop("faults"))
    elif faults is not None:
        given["faults"] = list(map(_storable_fault, faults))
    if "checkers" in given:
        given["checkers"] = _stored_checkers(given["checkers"])
    if "settings" in given:
        settings = _as_assignments(given["settings"])
        given["settings"] = (settings,) if isinstance(settings, str) else tuple(settings)
    if isinstance(given.get("mix"), Mapping | list | tuple):
        given["mix"] = ",".join(_as_assignments(given["mix"]))
    if "workload" in given:
        if not isinstance(given["workload"], str | os.PathLike):
            raise UserError('workload: give a name, or the file of your class as "FILE.py:Class"')
        given["workload"] = os.fspath(given["workload"])
    return given


def _stored_checkers(checkers: object) -> tuple[UserCode, ...]:
    if not isinstance(checkers, list | tuple):
        raise UserError("checkers: give a list, such as checkers=[my_check]")
    return tuple(map(stored_checker, checkers))


def _storable_fault(fault: Any) -> Any:
    if not isinstance(fault, Fault | Mapping):
        raise UserError(f'faults: {fault!r} has no time; write {{"kind": …, "at": "1s", "duration": "2s"}}')
    fields = msgspec.structs.asdict(fault) if isinstance(fault, Fault) else dict(fault)
    return fault if isinstance(fields.get("kind", ""), str) else with_fault_code(fields)


def _as_assignments(option: Any) -> Any:
    """Convert a mapping to NAME=VALUE strings, and leave anything else as it is."""
    if isinstance(option, Mapping):
        return [f"{name}={value}" for name, value in option.items()]
    return option


def nanoseconds(name: str, value: Duration) -> int:
    try:
        return positive_duration(value)
    except (TypeError, ValueError) as error:
        raise UserError(f"{name}: {error}") from None


def check_positive(**counts: object) -> None:
    for name, value in counts.items():
        if value is not None and (not isinstance(value, int) or value < 1):
            raise UserError(f"{name}: {value!r} is not a positive integer")


def fault_kinds(names: str | Sequence[str]) -> tuple[str, ...]:
    kinds = tuple(name.strip() for name in (names.split(",") if isinstance(names, str) else names))
    if kinds == ("none",):
        return ()
    for kind in kinds:
        if kind == "none":
            raise UserError("'none' cannot be combined with other faults")
        if kind == CUSTOM or is_own_file(kind):
            raise UserError(f"--faults {kind}: {NOT_GENERATED}")
        if kind not in KINDS:
            raise UserError(
                f"unknown kind of fault {kind!r}{did_you_mean(kind, KINDS)}; the kinds are {', '.join(KINDS)}"
            )
    return kinds


def flags(names: Sequence[str]) -> str:
    """Normalized option names as the command line spells them, for messages."""
    spelled = {"kinds": "faults", "settings": "set", "checkers": "checker"}
    return ", ".join("--" + spelled.get(name, name).removesuffix("_ns").replace("_", "-") for name in names)
