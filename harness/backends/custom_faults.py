"""Calls the ``inject`` and ``heal`` methods of users' faults on real processes.

Each node that a fault hits gets an object of its own, so ``inject`` can keep in ``self`` what ``heal`` needs.
Once ``inject`` has been called, ``heal`` is called exactly once, with the same process.
"""

import copy
import inspect
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

import psutil

from harness.errors import UserError
from harness.systems.loading.user_code import loaded
from harness.systems.own_code import calls
from harness.systems.own_code.calls import UserCodeError, call
from nemesis.backend_interface import EndsTheRun, Evidence
from nemesis.faults import Fault
from nemesis.faults.evidence import NOT_OBSERVED
from nemesis.processes import Victim

_BLOCKS = "`inject` and `heal` must return at once; start what lasts in the background, as with subprocess.Popen"


class CustomFaultError(UserError, EndsTheRun):
    """A user's fault has raised an exception or blocked. The node's state is unknown, so the run ends without a verdict."""


class _Injection(NamedTuple):
    node: str
    fault: Any
    process: psutil.Process


class CustomFaults:
    """The custom faults of one run that have not been healed, by their index in the plan."""

    def __init__(self) -> None:
        self._unhealed: dict[int, list[_Injection]] = {}

    def inject(self, index: int, fault: Fault, victims: Sequence[Victim]) -> Evidence:
        """The evidence has the pid of each process on which the fault took effect. Raises CustomFaultError."""
        assert fault.code is not None
        try:
            pids = self._inject(index, loaded(fault.code), victims)
        except CustomFaultError:
            with suppress(CustomFaultError):  # it would hide the cause
                self.heal(index)
            raise
        return {"pids": pids} if pids else {NOT_OBSERVED: "no target was running, or `inject` returned False"}

    def _inject(self, index: int, template: Any, victims: Sequence[Victim]) -> dict[str, int]:
        pids = {}
        for victim in victims:
            process = victim.program()
            if process is None:
                continue
            injection = _Injection(victim.name, _instance_of(template, victim.name), process)
            self._unhealed.setdefault(index, []).append(injection)
            if _call(injection.fault.inject, injection) is not False:
                pids[victim.name] = process.pid
        return pids

    def heal(self, index: int) -> None:
        """Raises CustomFaultError, after it has tried every node."""
        errors = []
        while self._unhealed.get(index):
            injection = self._unhealed[index].pop()
            try:
                _call(injection.fault.heal, injection)
            except CustomFaultError as error:
                errors.append(str(error))
        if errors:
            raise CustomFaultError("; ".join(errors))

    def held_nodes(self) -> set[str]:
        return {injection.node for injections in list(self._unhealed.values()) for injection in injections}


def _instance_of(template: Any, node: str) -> Any:
    class_ = template if inspect.isclass(template) else type(template)
    try:
        if template is class_:
            return call(class_, limit_s=calls.FAULT_LIMIT_S)
        return call(copy.deepcopy, template, limit_s=calls.FAULT_LIMIT_S)
    except UserCodeError as error:
        raise _fault_error(class_, node, error) from error


def _call(method: Callable[[psutil.Process], object], injection: _Injection) -> object:
    """Returns False if the node's process is gone, as it may be after another fault."""
    try:
        return call(method, injection.process, limit_s=calls.FAULT_LIMIT_S)
    except UserCodeError as error:
        if isinstance(error.raised, psutil.NoSuchProcess) and error.raised.pid == injection.process.pid:
            return False
        raise _fault_error(type(injection.fault), injection.node, error) from error


def _fault_error(class_: type, node: str, error: UserCodeError) -> CustomFaultError:
    where = f" at {error.place.short()}" if error.place else ""
    detail = _BLOCKS if error.raised is None else error.detail
    return CustomFaultError(f"your fault {class_.__name__} {error.event}{where} on {node}: {detail}")
