"""Events that name no process. They are dropped, unless no event names one: then processes are made up for them."""

from collections.abc import Iterable, Iterator
from pathlib import Path

from harness.foreign.histories.answers import ECHOING_FUNCTIONS, step_mismatch
from harness.foreign.histories.events import NEMESIS, Event, FormatError
from harness.foreign.histories.pairing import Block
from harness.foreign.histories.task import ReadTask


def drop_anonymous_events(blocks: Iterable[Block], task: ReadTask, *, strict: bool = False) -> Iterator[Block]:
    """Drop events that name no process, unless no event names one.

    With ``strict``, raise FormatError unless they are info.
    """
    has_named_client = False
    held: list[Event] = []  # all events until one names a client
    for block in blocks:
        has_named_client = has_named_client or any(event.process not in (None, NEMESIS) for event in block.events)
        if not has_named_client:
            held += block.numbered_events()
        elif held or None in [event.process for event in block.events]:
            events = held + block.numbered_events()
            held = []
            if strict:
                _expect_processes(events, task)
            yield Block([event for event in events if event.process is not None])
        else:
            yield block
    if held:
        yield Block(list(assign_processes(held, task.path, task.notes)))


def _expect_processes(events: list[Event], task: ReadTask) -> None:
    for event in events:
        if event.process is None and event.type != "info":
            what = f"the {event.type} event of {event.f} names no client, but other events do"
            raise task.error(event.line, f"{what}; name the client in every event")


def assign_processes(events: Iterable[Event], path: Path | str, notes: list[str]) -> Iterator[Event]:
    """Drop events without a process. If no event has one, keep them all and treat them as coming from one client.

    Overlapping transactions are distinguished by their steps. Raises FormatError if a completion is ambiguous.
    """
    events = list(events)
    anonymous = [event for event in events if event.process is None]
    others = [event for event in events if event.process is not None]
    if anonymous and all(event.process == NEMESIS for event in others):
        notes.append("no operation names its process; all are attributed to one client")
        in_flight: dict[int, Event] = {}  # process -> its invocation
        free: list[int] = []  # the processes that were made up and are idle
        for event in anonymous:
            if event.type == "invoke":
                event.process = free.pop() if free else len(in_flight)
                in_flight[event.process] = event
            else:
                event.process = _process_of(event, in_flight, path)
                del in_flight[event.process]
                free.append(event.process)
            yield event
    yield from others


def _process_of(event: Event, in_flight: dict[int, Event], path: Path | str) -> int:
    """Find the process of a completion that names none.

    It is that of the only operation in flight, or of the only matching one.
    """
    fitting = list(in_flight)
    if len(in_flight) > 1:
        fitting = [process for process, invocation in in_flight.items() if _matches(invocation, event)]
    if len(fitting) == 1:
        return fitting[0]
    what = "this completion matches no operation in flight" if not in_flight else "several operations are in flight"
    raise FormatError(path, event.line, f"{what}, and no event names its process")


def _matches(invocation: Event, event: Event) -> bool:
    """Whether a completion matches an invocation, by its function and the arguments that it repeats."""
    if invocation.f != event.f:
        return False
    if event.f == "txn":
        return bool(event.value) and not step_mismatch(invocation.value, event.value)
    return event.f not in ECHOING_FUNCTIONS or event.value in (None, invocation.value)
