"""Runs the text of a user's file as a module. The library loads state machines and planted bugs with it.

The text is compiled each time. Cached bytecode would hide an edit that keeps the file's size and second, and a plan's
copy of a file has none.
"""

import sys
import traceback
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import module_from_spec
from types import ModuleType


def run_as_module(name: str, source: str | bytes, filename: str, **attributes: str) -> ModuleType:
    """Raises whatever the source raises, and then leaves no module behind.

    Tracebacks name ``filename``. The module has the ``attributes``, such as ``__file__``, before its first line runs.
    """
    module = module_from_spec(ModuleSpec(name, SourceFileLoader(name, filename), origin=filename))
    vars(module).update(attributes)
    sys.modules[name] = module  # where pickle, inspect and annotations look for its classes
    try:
        exec(compile(source, filename, "exec"), vars(module))
    except BaseException:
        del sys.modules[name]
        raise
    return module


def line_of(error: BaseException, filename: str) -> str:
    """Returns ", line N" for the line of the file that led to the error, or "" if none did."""
    if isinstance(error, SyntaxError) and error.filename == filename:
        return f", line {error.lineno}"
    lines = [frame.lineno for frame in traceback.extract_tb(error.__traceback__) if frame.filename == filename]
    return f", line {lines[-1]}" if lines else ""
