"""Histories with only the completions of transactions, as in Elle's examples:
``[{:type :ok, :value [[:append :x 1]]} …]``."""

import itertools
from collections.abc import Iterable, Iterator
from typing import Any

from harness.histories.events import NEMESIS, Event
from harness.histories.pairing import Block
from harness.histories.task import ReadTask


def with_invocations(blocks: Iterable[Block], task: ReadTask) -> Iterator[Block]:
    """Yield the blocks unchanged, unless they hold only transaction completions. In that case, insert an invocation for
    each at the earliest possible point: right after the same client's previous completion."""
    blocks = iter(blocks)
    for block in blocks:
        first = next((event for event in block.events if event.process != NEMESIS and event.f), None)
        if first is None:
            yield block
            continue
        if first.type == "invoke" or first.f != "txn":
            yield block
            break
        events = [event for each_block in itertools.chain([block], blocks) for event in each_block.numbered_events()]
        yield Block(_insert_invocations(events, task) if _only_completions(events) else events)
    yield from blocks


def _only_completions(events: list[Event]) -> bool:
    return all(event.type != "invoke" and event.f == "txn" for event in events if event.process != NEMESIS)


def _insert_invocations(events: list[Event], task: ReadTask) -> list[Event]:
    completions = [event for event in events if event.process != NEMESIS]
    clients = [event.process for event in completions if event.process is not None]
    if all(event.time is not None for event in completions):
        completions.sort(key=lambda event: event.time or 0)
    elif 1 < len(list(itertools.groupby(clients))) == len(set(clients)) < len(clients):
        task.clients_unordered = True  # the lines are grouped by client, so they may not be in time order
    task.only_completions = True
    task.clock = "place"
    task.note("the history has no invocations, so a transaction is concurrent with all since its client's previous one")
    first: list[Event] = []
    following: dict[int, Event] = {}
    previous: dict[Any, int] = {}
    for position, event in enumerate(completions):
        if event.process is None:
            event.process = f"of transaction {position + 1}"
        elif task.clients_unordered:
            event.process = f"{event.process}, transaction {position + 1}"
        event.time = event.index = None
        invocation = Event("invoke", event.process, "txn", event.value, event.line)
        if event.process in previous:
            following[previous[event.process]] = invocation
        else:
            first.append(invocation)
        previous[event.process] = position
    interleaved = []
    for position, event in enumerate(completions):
        interleaved.append(event)
        if position in following:
            interleaved.append(following[position])
    return first + interleaved
