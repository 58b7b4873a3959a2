"""Folds the clues that say the same, and divides them into those that are printed and those that the report unfolds."""

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.failures.explaining.clues import CERTAIN, DIRECT, LIKELY, STRONG, Clue
from harness.failures.explaining.file_history import is_completed_sync
from harness.record.explanation import Event
from harness.record.log_lines import LogLine
from harness.record.observations import FileCall, Lifecycle, Message, Observation
from harness.text.lists import joined
from harness.text.times import instant
from nemesis.plan import MILLISECOND

SHOWN_WEIGHT = 0.5
MAX_MORE = 60
CROWDING = 0.96
SERIES_NS = 300 * MILLISECOND
"""Minor faults of one kind on the same nodes make one line if each follows the last within this time."""
TOGETHER_NS = 50 * MILLISECOND
"""The same event on several nodes makes one line if it comes within this time."""


class Selection(NamedTuple):
    shown: list[Clue]
    more: list[Clue]
    """Both are in the order of time."""


def select(clues: Iterable[Clue], usual: int, most: int) -> Selection:
    """Show up to ``usual`` lines, or up to ``most`` if the failure depends on all of them directly."""
    ordered = sorted(clues, key=_order)
    faults = [clue for clue in ordered if clue.event.lane == "fault" and clue.weight >= SHOWN_WEIGHT]
    distinct = [clue for clue in ordered if not _is_implied(clue, faults) and not _is_merged_sync(clue, ordered)]
    ranked = _ranked(_without_crowding(_ranked(map(_folded, _groups(distinct)))))
    direct = sum(clue.weight >= DIRECT for clue in ranked)
    relevant = sum(clue.weight >= SHOWN_WEIGHT for clue in ranked)
    number = min(relevant, max(usual, direct), most)
    return Selection(sorted(ranked[:number], key=_order), sorted(ranked[number:][:MAX_MORE], key=_order))


def _ranked(clues: Iterable[Clue]) -> list[Clue]:
    return sorted(clues, key=lambda clue: (-clue.weight, -clue.event.time_ns))


def _without_crowding(ranked: Iterable[Clue]) -> Iterator[Clue]:
    """Each further line of one sort on one node adds less."""
    seen: Counter[Hashable] = Counter()
    for clue in ranked:
        sort = (clue.event.node, clue.event.lane, isinstance(clue.about, Message))
        factor = CROWDING ** seen[sort]
        if isinstance(clue.about, LogLine):  # one change often takes several lines to report
            moment = (clue.event.node, clue.event.time_ns // MILLISECOND)
            factor *= LIKELY ** seen[moment]
            seen[moment] += 1
        yield clue if clue.weight >= DIRECT else clue._replace(weight=clue.weight * factor)
        seen[sort] += clue.weight < CERTAIN


def _order(clue: Clue) -> tuple[int, bool, int]:
    """Within one instant, a fault comes before its effects."""
    number = clue.about.number if isinstance(clue.about, Observation) else 0
    return clue.event.time_ns, clue.event.lane != "fault", number


def _is_implied(clue: Clue, faults: Sequence[Clue]) -> bool:
    """The line of a kill also says when the node ended and started again."""
    if not isinstance(clue.about, Lifecycle):
        return False
    event = clue.event
    for fault in (one.event for one in faults if event.node in one.event.nodes):
        edge_ns = fault.time_ns if clue.about.event == "end" else fault.until_ns
        if edge_ns is not None and abs(edge_ns - event.time_ns) <= MILLISECOND:
            return True
    return False


def _is_merged_sync(clue: Clue, clues: Sequence[Clue]) -> bool:
    """The line of a write also tells of the sync that follows it."""
    if not (isinstance(clue.about, FileCall) and is_completed_sync(clue.about)):
        return False
    writes = (one for one in clues if one is not clue and one.event.lane == "disk" and one.weight >= SHOWN_WEIGHT)
    return any((one.event.node, one.event.until_ns) == (clue.event.node, clue.event.until_ns) for one in writes)


def _groups(clues: Iterable[Clue]) -> list[list[Clue]]:
    groups: list[list[Clue]] = []
    latest: dict[Hashable, list[Clue]] = {}
    for clue in clues:
        likeness = clue.likeness or (clue.event.text, clue.event.stack)
        group = latest.get(likeness)
        if group and _belongs_to(group, clue):
            group.append(clue)
        else:
            groups.append([clue])
            latest[likeness] = groups[-1]
    return groups


def _belongs_to(group: list[Clue], clue: Clue) -> bool:
    first = group[0].event
    event = clue.event
    if event.lane == "fault":
        last = group[-1].event
        is_minor = max(one.weight for one in (*group, clue)) < STRONG
        return is_minor and event.time_ns - (last.until_ns or last.time_ns) <= SERIES_NS
    if event.lane == "client":
        return (event.time_ns, event.text) == (first.time_ns, first.text)
    return event.time_ns - first.time_ns <= TOGETHER_NS


def _folded(group: list[Clue]) -> Clue:
    """The heaviest clue stands for the group, or else the first."""
    leader = max(group, key=lambda clue: clue.weight)
    event = leader.event
    others = [clue.event for clue in group if clue is not leader]
    if isinstance(leader.about, Message) and all(other.node == event.node for other in others):
        peers = _other_names(event.peer, (other.peer for other in others))
        if peers:
            text = event.text.replace(f"sent to {event.peer}", f"sent to {joined(sorted([event.peer, *peers]))}", 1)
            return leader._replace(event=replace(event, text=text, nodes=tuple(peers)))
    if nodes := _other_names(event.node, (other.node for other in others)):
        return leader._replace(event=_on_several_nodes(event, nodes, group[-1].event.time_ns))
    if others:
        period = f"from {instant(group[0].event.time_ns)} to {instant(group[-1].event.time_ns)}"
        text = f"{event.text} (one of {len(group)} like it, {period})"
        return leader._replace(event=replace(event, text=text))
    return leader


def _other_names(own: str, names: Iterable[str]) -> list[str]:
    return sorted(set(names) - {own, ""})


def _on_several_nodes(event: Event, nodes: list[str], last_ns: int) -> Event:
    when = f", by {instant(last_ns)}" if last_ns - event.time_ns > MILLISECOND else ""
    marked = () if event.peer else tuple(nodes)  # a message's further nodes are its receivers
    return replace(event, text=f"{event.text} (also {joined(nodes)}{when})", nodes=marked)
