"""Reads ``old_bugs.toml``, and puts a bug back into the running code."""

import inspect
import pkgutil
from contextlib import contextmanager
from pathlib import Path
from types import CodeType

import msgspec

from harness.stored.plans import load_plan

FOLDER = Path(__file__).parent


class OldBug(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    about: str
    function: str
    fixed: str
    """A part of the function's source."""
    broken: str
    """The text that replaces it to undo the fix."""
    rule: str
    """The rule that the plan then breaks."""
    adaptive: bool = False
    """Whether the bug needs adaptive timeouts."""
    slow: bool = False
    remains_with_fixed_timeouts: bool = False
    """Plans with fixed timeouts must replay as they ran, so they do not get this fix."""

    def edited_source(self):
        """The source of the function's module without the fix."""
        function = pkgutil.resolve_name(self.function)
        source = inspect.getsource(function)
        assert source.count(self.fixed) == 1, f"{self.function} has changed; update its entry in old_bugs.toml"
        return inspect.getsource(inspect.getmodule(function)).replace(source, source.replace(self.fixed, self.broken))

    @contextmanager
    def put_back(self):
        """Replaces the function's code, so that every module that has imported it gets the bug."""
        function = pkgutil.resolve_name(self.function)
        correct = function.__code__
        code = compile(self.edited_source(), correct.co_filename, "exec")
        for name in function.__qualname__.split("."):
            code = next(one for one in code.co_consts if isinstance(one, CodeType) and one.co_name == name)
        function.__code__ = code
        try:
            yield
        finally:
            function.__code__ = correct


def plan_of(name):
    return load_plan(FOLDER / f"{name}.json")


OLD_BUGS = msgspec.toml.decode((FOLDER / "old_bugs.toml").read_bytes(), type=dict[str, OldBug])
