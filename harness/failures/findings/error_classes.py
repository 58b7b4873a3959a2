"""Says what the class of an error shows about its cause. Each list names what may be harmless.

The functions take the line with the class and the message, as Python, the JVM and Node.js print it. A class alone
excuses nothing: the checks also need evidence of its cause.
"""

import builtins
import re

_CLASS = re.compile(r'(?:Exception in thread ".*?" |Caused by: )?(?P<name>[\w.$<>]+)(?: \[\w+\])?(?::|$)')
_LOST_CONNECTIONS = frozenset(
    {
        # Python
        "BrokenPipeError",
        "BrokenProcessPool",
        "ConnectionAbortedError",
        "ConnectionError",
        "ConnectionRefusedError",
        "ConnectionResetError",
        "EOFError",
        "IncompleteRead",
        "IncompleteReadError",
        "RemoteDisconnected",
        "SSLEOFError",
        "TimeoutError",
        # the JVM
        "AsynchronousCloseException",
        "ClosedChannelException",
        "ConnectException",
        "EOFException",
        "NoRouteToHostException",
        "SocketException",
        "SocketTimeoutException",
    }
)
_NETWORK_ERRNO = re.compile(
    r"OSError: \[Errno (100|101|107|112|113)\]"
    r"|java\.io\.IOException: (Broken pipe|Connection (reset by peer|timed out))"
    r"|^Error: (\w+ E(CONN(REFUSED|RESET|ABORTED)|PIPE|TIMEDOUT|(HOST|NET)UNREACH)|socket hang up)"
    r"|^Error \[ERR_IPC_CHANNEL_CLOSED\]"
)
"""The runtimes have no class of their own for these errors of the kernel."""
_NOT_REACHED = re.compile(
    r"Refused|ConnectException|Timeout|NoRoute|OSError|\bconnect E|ETIMEDOUT|UNREACH|Connection timed out"
)
_REQUESTS_TO_STOP = frozenset({"CancelledError", "GeneratorExit", "SystemExit", "ThreadDeath"})
_INTERRUPTIONS = frozenset(
    {"ClosedSelectorException", "InterruptedException", "KeyboardInterrupt", "RejectedExecutionException", "ShutDown"}
)
_CLOSED_RESOURCE = re.compile(
    r"OSError: (\[Errno (9|22)\]|handle is closed)"
    r"|ValueError: (I/O operation on closed|file descriptor cannot be a negative|Queue .* is closed)"
    r"|RuntimeError: (Event loop (is closed|stopped)|cannot schedule new futures)|PythonFinalizationError"
)

_OF_RUNTIME = re.compile(r"java\.(lang|util)\.\w+|(Range|Reference|URI|Eval)Error")
"""Apart from Python's built-in classes, some of whose names Node.js shares."""
_MAY_BE_DELIBERATE = frozenset(
    {
        # general classes, with which a program stops itself
        "AssertionError",
        "BaseExceptionGroup",
        "Error",
        "Exception",
        "ExceptionGroup",
        "IllegalStateException",
        "RuntimeError",
        "RuntimeException",
        # bad data
        "IllegalArgumentException",
        "NegativeArraySizeException",
        "NumberFormatException",
        "SyntaxError",
        "UnicodeDecodeError",
        "ValueError",
        # a lack of memory, and a disk error in a mapped file
        "InternalError",
        "MemoryError",
        "OutOfMemoryError",
    }
    | _LOST_CONNECTIONS
    | _REQUESTS_TO_STOP
    | _INTERRUPTIONS
)


def _qualified_class(line: str) -> str:
    found = _CLASS.match(line)
    return found["name"] if found else ""


def _class_of(line: str) -> str:
    return _qualified_class(line).rpartition(".")[2]


def is_lost_connection(line: str) -> bool:
    return _class_of(line) in _LOST_CONNECTIONS or _NETWORK_ERRNO.search(line) is not None


def is_closed_by_peer(line: str) -> bool:
    """Whether the other side has ended a connection, as opposed to being silent or unreachable."""
    return is_lost_connection(line) and not _NOT_REACHED.search(line)


def is_request_to_stop(line: str) -> bool:
    """Whether the program has ended its own thread or task, which is no error."""
    return _class_of(line) in _REQUESTS_TO_STOP


def may_follow_shutdown(line: str) -> bool:
    """Whether a shutdown causes this error, by interrupting a thread or by closing what the thread uses."""
    return _class_of(line) in _INTERRUPTIONS or _CLOSED_RESOURCE.match(line) is not None or is_lost_connection(line)


def is_accident(line: str) -> bool:
    """Whether the runtime has raised it for a mistake in the code, so that no fault can be its reason.

    That holds for each class of the runtime, unless it is listed here or comes from the operating system.
    """
    name = _qualified_class(line)
    if _class_of(line) in _MAY_BE_DELIBERATE:
        return False
    built_in = getattr(builtins, name, None)
    if isinstance(built_in, type) and issubclass(built_in, Exception):
        return not issubclass(built_in, OSError | Warning)
    return _OF_RUNTIME.fullmatch(name) is not None
