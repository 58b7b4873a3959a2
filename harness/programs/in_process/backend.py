"""The harness's side of the backend `in-process`. It differs from `virtual` only in who answers its requests."""

from pathlib import Path
from typing import Any, NoReturn

from harness.backends.contract import NeedsTracer, RunDisturbed
from harness.backends.memory import memory_directory
from harness.errors import Disturbed
from harness.host.temporary import TemporaryDirectory
from harness.programs.in_process.fit import why_unfit
from harness.programs.in_process.launch import LAUNCH
from harness.programs.virtual.backend import VirtualBackend
from harness.programs.virtual.messages import Setup, Unsupported
from harness.programs.virtual.questions import Stop
from harness.programs.virtual.tracer_handle import Tracer
lazy from harness.programs.virtual.stacks.python import reported_stacks
lazy from harness.programs.virtual.stacks.stack import Stacks


class _RunProcess(Tracer):
    launch = LAUNCH

    def _next_message(self) -> Any:
        try:
            return super()._next_message()
        except RunDisturbed:  # C code of the program may have crashed it
            raise NeedsTracer("its process has died") from None

    def _fail(self, error: object) -> NoReturn:
        if isinstance(error, Disturbed):
            super()._fail(error)
        if isinstance(error, Unsupported):
            raise NeedsTracer(str(error))
        raise NeedsTracer(f"the backend has failed with {str(error).strip().splitlines()[-1]}") from RuntimeError(error)


class InProcessBackend(VirtualBackend):
    _scratch: TemporaryDirectory | None = None

    def _new_tracer(self) -> Tracer:
        if reason := why_unfit(self.plan):
            raise NeedsTracer(reason)
        if self._inspection.trace or self._inspection.stop_at_ns is not None:
            raise NeedsTracer("--trace and --stop-at need real processes")
        self._scratch = memory_directory()
        return _RunProcess(packages=())

    def _setup(self) -> Setup:
        assert self._scratch is not None
        return super()._setup()._replace(scratch=str(self._scratch.path))

    def _read_stacks(self, stop: Stop) -> Stacks:
        return Stacks(stop.number, stop.calls, reported_stacks(stop, self._own_code), problems=())

    def files_outside_disk(self, name: str) -> dict[str, Path]:
        """A program that writes one goes to the tracer."""
        return {}

    def close(self) -> None:
        try:
            super().close()
        finally:
            if self._scratch is not None:
                self._scratch.remove()
                self._scratch = None
