"""The exceptions of the library."""


class PaxosError(Exception):
    """The base of all exceptions of the library."""


class CallError(PaxosError):
    """A command has no result."""

    may_have_happened: bool
    """If False, the command has had no effect and never will, so you can safely repeat it."""


class NotExecuted(CallError):
    """The command was not executed, and never will be."""

    may_have_happened = False


class OutcomeUnknown(CallError):
    """The command may have been executed, or may still be. It is never executed twice."""

    may_have_happened = True


class CommandFailed(CallError):
    """The command was executed, but it raised an exception or returned a result that cannot be sent.

    If the client knows the command's annotated method, this is also an instance of the class that was raised.
    """

    may_have_happened = True
    exception_name: str | None = None
    """The name of the class that the command raised, such as "KeyError"."""


class SetupError(PaxosError):
    """A node or a cluster cannot start with these arguments or this directory."""


class NodeFailed(PaxosError):
    """A node has stopped: its disk failed, its results differed from the others', or your code raised an exception."""
