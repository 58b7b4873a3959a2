"""Calls the ``inject`` and ``heal`` methods of users' faults on real processes.

Each node that a fault hits gets an object of its own, so ``inject`` can keep in ``self`` what ``heal`` needs.
Once ``inject`` has been called, ``heal`` is called exactly once, with the same process.
"""

import copy
import inspect
import traceback
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

import psutil

from harness.errors import UserError
from harness.systems.loading.user_code import loaded
from nemesis.backend_interface import EndsTheRun, Evidence
from nemesis.faults import Fault
from nemesis.faults.evidence import NOT_OBSERVED
from nemesis.processes import Victim


class CustomFaultError(UserError, EndsTheRun):
    """A user's fault has raised an exception. The state of the node is unknown, so the run ends without a verdict."""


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
            instance = template() if inspect.isclass(template) else copy.deepcopy(template)
            injection = _Injection(victim.name, instance, process)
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


def _call(method: Callable[[psutil.Process], object], injection: _Injection) -> object:
    """Returns False if the node's process is gone, as it may be after another fault."""
    try:
        return method(injection.process)
    except (Exception, SystemExit) as error:
        if isinstance(error, psutil.NoSuchProcess) and error.pid == injection.process.pid:
            return False
        _, *frames = traceback.extract_tb(error.__traceback__)
        own_frames = [frame for frame in frames if frame.filename == frames[0].filename]
        where = f" at {Path(own_frames[-1].filename).name}, line {own_frames[-1].lineno}" if frames else ""
        raise CustomFaultError(
            f"your fault {type(injection.fault).__name__} raised {type(error).__name__}{where} on {injection.node}: {error}"
        ) from error
