"""Ends a simulated agent (Paxos node) whose code has raised an exception, and decides whether that is a violation."""

from harness.errors import NOT_THE_TESTED_CODE
from harness.paxos.backends.simulated.observer import Observer
from harness.paxos.backends.simulated.process import SimulatedProcess
from paxos_impl.runtime.agent import ProtocolViolation
from paxos_impl.storage.log import LogCorrupted, StorageFault


def end_by_exception(observer: Observer, process: SimulatedProcess, error: BaseException) -> None:
    """Handle an agent's exception: a disk failure, a safety violation or a bug. Harness errors are re-raised."""
    if isinstance(error, NOT_THE_TESTED_CODE):
        raise error
    observer.record_end(process, error)
    if isinstance(error, StorageFault):
        _stopped_by_disk(observer, process, error)
    elif isinstance(error, ProtocolViolation):
        _crash(observer, process, "crash/protocol-violation", str(error))
    else:
        _crash(observer, process, f"crash/{type(error).__name__}", f"{type(error).__name__}: {error}")


def _stopped_by_disk(observer: Observer, process: SimulatedProcess, fault: StorageFault) -> None:
    """An agent stops when its disk fails. That is a violation unless a fault caused the failure."""
    if process.disk_faults or process.disk_was_damaged:
        process.die()
        process.crashed = f"disk: {fault}"
        return
    rule = "crash/log-corrupted" if isinstance(fault, LogCorrupted) else "crash/storage"
    _crash(observer, process, rule, str(fault))


def _crash(observer: Observer, process: SimulatedProcess, rule: str, text: str) -> None:
    process.die()
    process.crashed = text
    sentence = f"{process.name} (incarnation {process.incarnation}) exited unexpectedly: {text}"
    observer.report_violation(rule, sentence, (process.name,))
