"""Histories with only the completions of transactions.

Elle's examples have this form: ``[{:type :ok, :value [[:append :x 1]]} …]``.
"""

import itertools
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Any

from harness.foreign.histories.events import NEMESIS, Event
from harness.foreign.histories.pairing import Block
from harness.foreign.histories.task import ReadTask


def with_invocations(blocks: Iterable[Block], task: ReadTask) -> Iterator[Block]:
    """Yield the blocks unchanged, unless they hold only transaction completions.

    In that case, insert an invocation for each at the earliest possible point: right after the same client's previous
    completion.
    """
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
        if _only_completions(events):
            events = _insert_invocations(_ordered_completions(events, task))
        yield Block(events)
    yield from blocks


def _only_completions(events: list[Event]) -> bool:
    return all(event.type != "invoke" and event.f == "txn" for event in events if event.process != NEMESIS)


def _ordered_completions(events: list[Event], task: ReadTask) -> list[Event]:
    """Sort the completions and give each a process. Records in ``task`` how little is known about their order."""
    completions = [event for event in events if event.process != NEMESIS]
    if all(event.time is not None for event in completions):
        completions.sort(key=lambda event: event.time or 0)
    elif _are_grouped_by_client(completions):
        task.clients_unordered = True  # the file was rearranged, so its lines may not be in time order
    task.only_completions = True
    task.clock = "place"
    task.note("the history has no invocations, so a transaction is concurrent with all since its client's previous one")
    # A transaction with a process of its own is concurrent with all others.
    for position, event in enumerate(completions):
        if event.process is None:
            event.process = f"of transaction {position + 1}"
        elif task.clients_unordered:
            event.process = f"{event.process}, transaction {position + 1}"
        event.time = event.index = None
    return completions


def _are_grouped_by_client(completions: list[Event]) -> bool:
    """True for the clients a a b b, but not for a b a b, a a a or a b c."""
    clients = [event.process for event in completions if event.process is not None]
    distinct = len(set(clients))
    groups = len(list(itertools.groupby(clients)))
    return groups == distinct and 1 < distinct < len(clients)


def _insert_invocations(completions: list[Event]) -> list[Event]:
    """Every process invokes its first transaction at the start, and the next one as soon as one completes."""
    waiting: dict[Any, list[Event]] = defaultdict(list)  # each process's invocations, the next one last
    for event in reversed(completions):
        waiting[event.process].append(Event("invoke", event.process, "txn", event.value, event.line))
    processes = dict.fromkeys(event.process for event in completions)
    events = [waiting[process].pop() for process in processes]
    for event in completions:
        events.append(event)
        if waiting[event.process]:
            events.append(waiting[event.process].pop())
    return events
