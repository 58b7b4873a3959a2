"""Histories with only the completions of transactions, as in Elle's examples: ``[{:type :ok, :value [[:append :x 1]]} …]``."""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Iterable, Iterator

from harness.histories.events import NEMESIS, Event
from harness.histories.pairing import Block
from harness.histories.task import Task


def with_invocations(blocks: Iterable[Block], task: Task) -> Iterator[Block]:
    """The same events. If there are completions of transactions alone, each gets an invocation before all of them: nothing is
    known of their order in time, nor of their clients."""
    blocks = iter(blocks)
    for block in blocks:
        first = next((event for event in block.events if event.process != NEMESIS and event.f), None)
        if first is None:
            yield block
            continue
        if first.type == "invoke" or first.f != "txn":
            yield block
            break
        events = [event for one in itertools.chain([block], blocks) for event in one.lined()]
        yield Block(_begun(events, task) if _only_completions(events) else events)
    yield from blocks


def _only_completions(events: list[Event]) -> bool:
    return all(event.type != "invoke" and event.f == "txn" for event in events if event.process != NEMESIS)


def _begun(events: list[Event], task: Task) -> list[Event]:
    task.note("the history has no invocations, so all transactions are treated as concurrent")
    ended = [event for event in events if event.process != NEMESIS]
    counts = Counter(event.process for event in ended)
    for place, event in enumerate(ended):
        if event.process is None:
            event.process = f"of transaction {place + 1}"
        elif counts[event.process] > 1:  # a client has only one operation in flight, but these all overlap
            event.process = f"{event.process} (transaction {place + 1})"
        event.time = event.index = None
    return [Event("invoke", event.process, "txn", event.value, event.line) for event in ended] + ended
