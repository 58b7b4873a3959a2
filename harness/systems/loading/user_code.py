"""Stores a user's fault or checker in a plan, and loads it from there.

``FILE.py:Name`` is stored as the text of that file. A class, function or object is pickled by value.
"""

import hashlib
import inspect
import sys
from pathlib import Path
from typing import Any

from harness.errors import UserError
from harness.own_files import file_of
from harness.systems.loading.pickling import from_pickle, to_pickle
from harness.trust import admit
from nemesis.suggest import did_you_mean
from nemesis.user_code import UserCode
from paxos_impl.source_modules import importing_from, line_of, run_as_module


def stored_fault(given: object, folder: Path = Path()) -> UserCode:
    """A file is looked for in ``folder``, then in the working directory. Raises UserError."""
    code = _stored(given, folder)
    fault = loaded(code)
    for method in ("inject", "heal"):
        if not callable(getattr(fault, method, None)):
            raise UserError(f"{code.name} is not a fault; give the class a method {method}(self, process)")
    if inspect.isclass(fault):
        try:
            fault()
        except Exception as error:
            raise UserError(f"{code.name}() fails: {error}; pass an object, or give its parameters defaults") from error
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
    try:
        if code.pickled:
            return from_pickle(code.pickled)
        members = _members(code)
    except (Exception, SystemExit) as error:
        where = code.file + line_of(error, code.file) or code.name
        raise UserError(f"{where} cannot be loaded: {type(error).__name__}: {error}") from error
    if code.name not in members:
        raise UserError(f"{code.file} does not define {code.name!r}{did_you_mean(code.name, members)}")
    return members[code.name]


def _members(code: UserCode) -> dict[str, Any]:
    """Run the copy of the file, once in each process."""
    module_name = "_user_code_" + hashlib.sha256(ascii((code.file, code.text)).encode()).hexdigest()[:16]
    if module_name not in sys.modules:
        with importing_from(str(Path(code.file).parent), first=False):
            run_as_module(module_name, code.text, code.file, __file__=code.file)
    return vars(sys.modules[module_name])
