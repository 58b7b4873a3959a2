"""Errors by owner: the user's and the harness's. A failure of the system under test is a Violation, not an exception.

Every message says what happened, where, and what to do next.
"""

from __future__ import annotations


class UserError(Exception):
    """The command was used wrongly, or a file is not what it should be. Exit code 2."""


class HarnessFault(Exception):
    """The harness broke: its verdict would mean nothing. Exit code 70."""


NOT_THE_TESTED_CODE = (HarnessFault, MemoryError)
"""What tested code may raise although it is not its doing: no verdict comes of it."""


def is_users_mistake(error: BaseException) -> bool:
    """Whether it is one of the errors by which packages that do not know ``UserError`` report a mistake of the user."""
    names = {"PlanError", "TriggerError", "UnknownStrategy", "MutantError", "HistoryError"}
    return any(base.__name__ in names for base in type(error).__mro__)
