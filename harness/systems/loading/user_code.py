"""Stores a user's fault or checker in a plan, and loads it from there.

``FILE.py:Name`` is stored as the text of that file. A class, function or object is pickled by value.
"""

import hashlib
import inspect
import sys
from pathlib import Path
from types import ModuleType
from typing import Any

from harness.errors import UserError
from harness.host.trust import admit
from harness.systems.loading.pickling import from_pickle, to_pickle
from harness.systems.own_code import calls
from harness.systems.own_code.calls import NEVER_RUNS, UserCodeError, call, is_generator_function
from harness.systems.own_code.modules import keep_importable, run_as_module
from harness.systems.own_code.own_files import file_of, not_loadable
from harness.systems.own_code.places import definition_of
from nemesis.suggest import did_you_mean
from nemesis.user_code import UserCode


def stored_fault(given: object, folder: Path = Path()) -> UserCode:
    """A file is looked for in ``folder``, then in the working directory. Raises UserError."""
    code = _stored(given, folder)
    fault = loaded(code)
    for method in ("inject", "heal"):
        if not callable(getattr(fault, method, None)):
            raise UserError(f"{code.name} is not a fault; give the class a method {method}(self, process)")
        if is_generator_function(function := getattr(fault, method)):
            raise UserError(f"{definition_of(function) or code.file}: {code.name}.{method}() {NEVER_RUNS}")
    if inspect.isclass(fault):
        try:
            call(fault, limit_s=calls.FAULT_LIMIT_S)
        except UserCodeError as error:
            raise UserError(f"{code.name}() {error}; pass an object, or give its parameters defaults") from error
    return code


def stored_checker(given: object, folder: Path = Path()) -> UserCode:
    """Like ``stored_fault``."""
    code = _stored(given, folder)
    checker = loaded(code)
    is_function = callable(checker) and not inspect.isclass(checker)
    if not is_function and not callable(getattr(checker, "check", None)):
        raise UserError(f"{code.name} is not a checker; give a function of `run`, or a class with check(self, run)")
    return code


def _stored(given: object, folder: Path) -> UserCode:
    if not isinstance(given, str):
        return UserCode(getattr(given, "__name__", type(given).__name__), pickled=to_pickle(given))
    _, _, name = given.partition(".py:")
    if not name:
        raise UserError(f"{given!r} names no class or function; write FILE.py:Name, or pass the object itself")
    file = file_of(given)
    path = folder / file if (folder / file).is_file() else file
    try:
        return UserCode(name, str(path.absolute()), path.read_text("utf-8-sig"))
    except (OSError, UnicodeDecodeError) as error:
        raise UserError(f"{given}: the file cannot be read: {error}") from error


def admit_code(code: UserCode) -> None:
    """Raises UntrustedCode."""
    admit(f"the plan's copy of {code.name!r}", "user code", code.file, code.text, code.pickled)


def loaded(code: UserCode) -> Any:
    """Execute the code, and return the class, function or object. Raises UserError."""
    admit_code(code)
    if code.file:
        keep_importable(Path(code.file).parent)
    try:
        if code.pickled:
            return call(from_pickle, code.pickled, limit_s=None)
        module = _module(code)
        if code.name in vars(module):
            return call(getattr, module, code.name, limit_s=None)  # it may be imported lazily
    except UserCodeError as error:
        raise not_loadable(code.name if code.pickled else code.file, error) from error
    raise UserError(f"{code.file} does not define {code.name!r}{did_you_mean(code.name, vars(module))}")


def _module(code: UserCode) -> ModuleType:
    """Run the copy of the file, once in each process."""
    name = "_user_code_" + hashlib.sha256(ascii((code.file, code.text)).encode()).hexdigest()[:16]
    return sys.modules.get(name) or run_as_module(name, code.text, code.file, __file__=code.file)
