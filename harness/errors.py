"""Exceptions for errors of the user and of the harness.

A failure of the system under test is a Violation, not an exception.

Every message says what happened, where, and what to do next.
"""

from collections.abc import Iterator
from contextlib import contextmanager


class UserError(Exception):
    """A usage error or an invalid file. Exit code 2."""


class HarnessFault(Exception):
    """The harness itself failed, so there is no meaningful verdict. Exit code 70."""


class Disturbed(HarnessFault):
    """Something outside a run has interfered with it, so it says nothing about the system and should be repeated."""


class WorkersUnusable(HarnessFault):
    """No run can succeed on these workers, so trying another is pointless."""


class BuildChanged(WorkersUnusable):
    """A file of the tested build has changed for good, and there is no way to go on with the original."""


class Interruption(BaseException):
    """The harness unwinds a thread from outside. No handler on the way may take it for the failure of a call."""


NOT_THE_TESTED_CODE = (HarnessFault, MemoryError)
"""Exceptions that do not indicate a bug in the code under test, even if raised inside it.

They never lead to a verdict.
"""


def is_users_mistake(error: BaseException) -> bool:
    """Whether this exception is a user error from a package that cannot import ``UserError``."""
    names = {"PlanError", "TriggerError", "UnknownStrategy", "MutantError", "HistoryError"}
    return any(base.__name__ in names for base in type(error).__mro__)


@contextmanager
def writing_to(path: object, option: str = "--store") -> Iterator[None]:
    """Convert an OSError to a UserError. ``option`` is the command-line option that chooses ``path``."""
    try:
        yield
    except OSError as error:
        raise UserError(f"cannot write to {path}: {_reason(error)}; choose another path with {option}") from error


def _reason(error: OSError) -> str:
    match error.args:
        case [[(_source, _destination, first_reason), *_]]:  # shutil.copytree lists each file that it could not copy
            return str(first_reason)
    return error.strerror or str(error)
