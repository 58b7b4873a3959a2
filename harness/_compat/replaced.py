"""Released functions and constants whose callers in the harness now use something else."""

from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import BinaryIO

from harness.checkers.histories.events import Event, Fails, Nothing
from harness.checkers.histories.jepsen_edn import read_blocks
from harness.checkers.histories.pairing import Clock, Reading, client_events_of, in_blocks, pair_blocks
from harness.checkers.histories.reader import Format, detect_format
from harness.checkers.histories.source import HistorySource
from harness.checkers.linearizability.history import History
from harness.commands.probes import Finding, probe_features
from harness.maelstrom.command_line import command_at
from harness.record.results import FaultResult
from harness.workloads.workload import Workload
from nemesis.backend_interface import AgentView, LinkRule
from nemesis.draws import Draw
from nemesis.faults import KINDS, Parameter
from nemesis.faults.active_links import _on_messages
from reports.figures.lanes import MAX_LANES, Bar, Lane, _fault_bar, _rows
from reports.model import device

STEPS_THAT_READ = frozenset({"read", "r"})
STEPS_THAT_WRITE = frozenset({"write", "w"})


def program_at(name: str) -> str:
    """The absolute path of a runnable program. Raises ProgramError."""
    return command_at(name)[-1]


def client_events(file: BinaryIO, path: Path | str, notes: list[str], key_field: str | None = None) -> Iterator[Event]:
    return client_events_of(read_blocks(file, path, notes, key_field=key_field))


def sniff(path: Path) -> Format:
    """Detect a file's format from its beginning. Raises FormatError."""
    with HistorySource(path) as stored:
        return detect_format(stored.parts[0])


def collect(
    events: Iterable[Event],
    path: Path | str,
    *,
    fails: Fails,
    nothing: Nothing = "strict",
    times: bool = False,
    key_in_value: bool = False,
    completed_value: bool = False,
) -> History:
    """Pair consecutive events into operations. ``times``: order them by time (ns) instead of position."""
    clock: Clock = "time" if times else "place"
    return pair_blocks(in_blocks(events), Reading(path, fails, nothing, clock, key_in_value, completed_value))


def examine() -> list[Finding]:
    """Run all probes, which takes about a second."""
    return list(probe_features())


def missing_methods(client: object, workload: type[Workload]) -> list[str]:
    return [name for name in workload.needs if not callable(getattr(client, name.replace("-", "_"), None))]


def link_rules(
    fault: int,
    kind: str,
    params: dict[str, Parameter],
    agents: Sequence[AgentView],
    targets: Sequence[int],
    *,
    leader: int | None,
    draw: Draw,
    clients: bool,
    stream_key: str,
) -> tuple[list[LinkRule], list[list[int]]]:
    """The rules of one link fault that begins now, and the groups a partition makes ([] for other kinds).

    ``clients``: links between agents and clients are affected too. ``draw`` is the fault's own stream.
    """
    links, groups = _on_messages(kind).links(params, agents, targets, leader=leader, draw=draw, clients=clients)
    return [LinkRule(fault, kind, source, target, params, stream_key) for source, target in links], groups


def fault_lanes(faults: Iterable[FaultResult], duration_ns: int) -> list[Lane]:
    """One lane per fault kind, or more where faults overlap."""
    bars: dict[str, list[Bar]] = {}
    for fault in sorted(faults, key=lambda fault: (fault.begin_ns or 0, fault.index)):
        if fault.begin_ns is None:
            continue
        bars.setdefault(fault.kind, []).append(_fault_bar(fault, duration_ns))
    order = {kind: index for index, kind in enumerate(KINDS)}
    kinds = sorted(bars, key=lambda kind: (order.get(kind, len(order)), kind))
    lanes: list[Lane] = []
    for index, kind in enumerate(kinds):
        later_kinds = len(kinds) - index - 1  # each of them needs a row too
        max_rows = max(1, MAX_LANES - len(lanes) - later_kinds)
        lanes += [Lane(kind, device(kind), tuple(row)) for row in _rows(bars[kind], max_rows)]
    return lanes
