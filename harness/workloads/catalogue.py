"""The bundled workloads. To add one, add a file here, a line below, and a row in ``tests/harness/conformance/rows.py``.

A user's ``FILE.py`` needs no registration.
"""

import math
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path
from typing import Any

from harness.checkers import consistency_levels
from harness.errors import UserError
from harness.systems.own_code.own_files import file_of, is_own_file, name_of
from harness.workloads import extras
from harness.workloads.bank import Bank
from harness.workloads.counter import Counting, SignedCounting, StaleCounting
from harness.workloads.decisions import Decisions
from harness.workloads.echo import Echo
from harness.workloads.lease import Leases, RenewedLeases
from harness.workloads.lock import FencedLocking, Locking
from harness.workloads.log import Logs
from harness.workloads.queue import FirstInFirstOut, Queueing
from harness.workloads.register import PlainRegisters, Registers
from harness.workloads.sets import Broadcast, Sets
from harness.workloads.specified.loading import WORKLOAD_BASES, is_state_machine, load_workload
from harness.workloads.transactions import Appends, RegisterTransactions
from harness.workloads.unique_ids import UniqueIds
from harness.workloads.versions import Revisions, Tags, Versions
from harness.workloads.watch import CoalescedWatches, Watches
from harness.workloads.workload import MODEL_ATTRIBUTE, Workload, is_specified_class
from harness.workloads.write_only import WriteOnly
from nemesis.suggest import did_you_mean
lazy from harness.programs.servers.specifications.description import Description
lazy from harness.programs.servers.specifications.workload import SpecifiedWorkload

WORKLOADS: dict[str, type[Workload]] = {
    workload.name: workload
    for workload in (
        Registers,
        PlainRegisters,
        Decisions,
        Sets,
        Broadcast,
        Counting,
        StaleCounting,
        SignedCounting,
        Queueing,
        FirstInFirstOut,
        Bank,
        Appends,
        RegisterTransactions,
        Locking,
        FencedLocking,
        Logs,
        UniqueIds,
        Echo,
        Watches,
        CoalescedWatches,
        Versions,
        Revisions,
        Tags,
        Leases,
        RenewedLeases,
        WriteOnly,
    )
}
TAKE_EXTRAS = (Registers.name, PlainRegisters.name)


def find_workload(name: str) -> type[Workload]:
    """Look up a bundled workload, or load ``FILE.py[:Class]``. Raises UserError.

    Options follow an ``@``: ``append@serializable,keys=20`` sets a level and a setting,
    ``register@read=1,write=9`` a mix.
    """
    name, _, options = name.partition("@")
    if options:
        return _configured(find_workload(name), options.split(","))
    if is_own_file(name):
        return _with_named_model(load_workload(name), file_of(name))
    if name in WORKLOADS:
        return WORKLOADS[name]
    choices = f"there are {', '.join(WORKLOADS)}, or your own FILE.py:Class"
    raise UserError(f"unknown workload {name!r}{did_you_mean(name, WORKLOADS)}; {choices}")


def _with_named_model(workload: type[Workload], file: Path) -> type[Workload]:
    """The workload with a ``model`` that a run can record, and load again from the current directory."""
    model = workload.model or ""
    if isinstance(model, type) and model.__module__.startswith("harness.checkers."):
        model = workload.model.name
    elif not isinstance(model, str):
        model = f"{file}:{workload.__name__}{MODEL_ATTRIBUTE}"
    elif is_own_file(model) and not file_of(model).exists():
        model = str(file.parent / model)
    if model == workload.model:
        return workload
    return type(workload.__name__, (workload,), {"model": model})


def workload_name(workload: Any, directory: str = "") -> str:
    """The name under which a plan stores a workload that is given as a class. Raises UserError."""
    if is_state_machine(workload):
        return name_of(workload, directory)
    if isinstance(workload, WORKLOAD_BASES):
        raise UserError(f"each run creates its own workload, so give the class: workload = {type(workload).__name__}")
    if not isinstance(workload, type) or not issubclass(workload, WORKLOAD_BASES):
        shown = getattr(workload, "__name__", workload)
        raise UserError(
            f"workload = {shown}: expected a name, or a class that derives from harness.Specification or harness.Workload"
        )
    bundled = (name for name, class_ in WORKLOADS.items() if class_ is workload)
    return next(bundled, None) or name_of(workload, directory)


def likely_workload(spec: str) -> type[Workload] | None:
    """The workload that ``spec`` names or, if it has only options, the first that takes them. Raises UserError.

    It is None if that leaves the choice to the clients' methods, which are known only once the nodes run.
    """
    if spec and not spec.startswith("@"):
        return find_workload(spec)
    for name in WORKLOADS if spec else ():
        with suppress(UserError):
            return find_workload(name + spec)
    return None


def specified_workload(spec: str) -> type[SpecifiedWorkload] | None:
    """The workload that ``spec`` names, if it is that of a specification. Raises UserError."""
    workload = likely_workload(spec)
    return workload if workload is not None and is_specified_class(workload) else None


def choose_workload(asked: str, offered: Collection[str], system: str, checks_itself: bool = False) -> str:
    """The full name of the workload for clients that offer these methods. Raises UserError.

    If ``asked`` has no name before its ``@``, the first bundled workload that fits is chosen. A workload without a
    model fits only if ``checks_itself`` is true, meaning that the system can be checked through its logs or digests.
    """
    name, at, options = asked.partition("@")
    methods = ", ".join(sorted(offered)) or "no method"
    if name:
        workload = find_workload(asked)
        missing = [method for method in workload.needs if method not in offered]
        if missing and is_specified_class(workload):
            raise _missing_method(workload.description, missing[0], offered)
        if missing:
            raise UserError(
                f"workload {name} needs {', '.join(missing)}, and the clients of {system} offer {methods} only; "
                "`torture list workloads` shows what each needs"
            )
        return asked
    supported = {name: one for name, one in WORKLOADS.items() if set(one.needs) <= set(offered)}
    fitting = [f"{name}{at}{options}" for name, one in supported.items() if one.model or checks_itself]
    if not fitting:
        unchecked = "".join(f". To check only logs and crashes, pass --workload {name}" for name in supported)
        raise UserError(
            f"{system}: its clients offer {methods}, which is not enough to check the results; "
            f"`torture list workloads` shows what each workload needs. Implementing read and write is enough{unchecked}"
        )
    for candidate in fitting:
        with suppress(UserError):
            find_workload(candidate)
            return candidate
    find_workload(fitting[0])  # raises the reason why the options do not fit
    return fitting[0]


def _missing_method(description: Description, name: str, offered: Collection[str]) -> UserError:
    operation = description.operations[name]
    hint = did_you_mean(name, [method for method in offered if method not in description.operations])
    parameters = ", ".join(["self", *(parameter.name for parameter in operation.parameters)])
    return UserError(
        f"{operation.place}: the client has no method {name!r}{hint}; it has {', '.join(sorted(offered)) or 'none'}. "
        f"Add {name}({parameters}) to the object that connect() returns"
    )


def with_options(name: str, keys: int | None, mix: str | None) -> str:
    """The workload's name, which may be empty, with ``--keys`` and ``--mix`` as its options. Raises UserError."""
    shares = [part.strip() for part in mix.split(",")] if mix else []
    for part in shares:
        function, _, share = part.partition("=")
        if _share(share) is None or not function.strip():
            raise UserError(f"--mix {mix!r}: {part!r} is not F=SHARE, for example read=0.5,write=0.5")
    options = [f"keys={keys}", *shares] if keys else shares
    if not options:
        return name
    separator = "," if "@" in name else "@"
    return name + separator + ",".join(options)


def _share(text: str) -> float | None:
    with suppress(ValueError):
        if 0 <= float(text) < math.inf:
            return float(text)
    return None


def _level(workload: type[Workload], name: str) -> str:
    is_register_or_set = workload.model in (*consistency_levels.MODELS, "stale-set")
    levels = consistency_levels.LEVELS if is_register_or_set else consistency_levels.ISOLATION
    if name not in levels and (workload.model == "multi-register" or not is_own_file(workload.model)):
        raise UserError(
            f"workload {workload.name}: unknown level {name!r}{did_you_mean(name, levels)}; "
            f"the levels are {', '.join(levels)}"
        )
    return name


def _configured(workload: type[Workload], words: list[str]) -> type[Workload]:
    """Apply the options in ``words``. Level, settings and mix are class attributes, so the result is a subclass."""
    changes: dict[str, Any] = {"settings": dict(workload.settings)}
    sample = workload(lambda: 0.0, "", 1)  # draw, writer, clients; some workloads set their weights only in __init__
    mixable = list(sample.weights)
    extra_words = [word for word in words if word.strip().startswith(extras.PREFIX)]
    for word in (word for word in words if word not in extra_words):
        name, equals, number = (part.strip() for part in word.partition("="))
        if not equals:
            changes["level"] = _level(workload, name)
        elif name in workload.settings and number.isdecimal() and int(number):
            changes["settings"][name] = int(number)
        elif name in mixable and (share := _share(number)) is not None:
            changes.setdefault("mix", {})[name] = share
        else:
            settings = (
                f"it takes {', '.join(workload.settings)}, each a number above 0"
                if workload.settings
                else "it has none"
            )
            mix = f"its mix has {', '.join(mixable)}" if mixable else "its mix is fixed"
            raise UserError(f"workload {workload.name}, setting {word!r}: {settings}; {mix}")
    if "mix" in changes and not any(changes["mix"].values()):
        raise UserError(f"workload {workload.name}: the mix is empty; give one function a positive share")
    configured = type(workload.__name__, (workload,), changes)
    for word in extra_words:
        configured = _with_extra(configured, word.strip().removeprefix(extras.PREFIX))
    return configured


def _with_extra(workload: type[Workload], name: str) -> type[Workload]:
    if workload.name not in TAKE_EXTRAS or workload.level in consistency_levels.WEAK:
        raise UserError(f"workload {workload.name}: +{name} needs a linearizable {' or '.join(TAKE_EXTRAS)}")
    if name not in extras.NEEDS:
        known = ", ".join(extras.PREFIX + extra for extra in extras.NEEDS)
        raise UserError(f"workload {workload.name}: unknown extra +{name}; there are {known}")
    changes: dict[str, Any] = {
        "extra_names": (*workload.extra_names, name),
        "needs": (*workload.needs, *extras.NEEDS[name]),
    }
    if name == "delete":
        changes["model"] = Registers.model  # that of plain registers has no delete
    return type(workload.__name__, (workload,), changes)
