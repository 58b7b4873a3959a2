"""The sizes of values and batches. Buffers, frames and batches have limits that short values never reach.

*Trials* find the largest value that the system accepts (``harness/programs/clients/size_trials.py``). Only such values
are used.
"""

import math

from harness.programs.servers.storm.knowledge import Knowledge
from harness.programs.servers.storm.scene import Scene
from nemesis.search_memory import tuning

_ACCEPTED = "value accepted: "
_REFUSED = "value refused: "


def note_trial(knowledge: Knowledge, size: int, *, accepted: bool) -> None:
    knowledge.note(f"{_ACCEPTED if accepted else _REFUSED}{size}")


def _sizes(knowledge: Knowledge, prefix: str) -> list[int]:
    return [int(key.removeprefix(prefix)) for key in knowledge.known.tried if key.startswith(prefix)]


def largest_value(knowledge: Knowledge) -> int:
    """In bytes; 0 if no trial has succeeded."""
    return max(_sizes(knowledge, _ACCEPTED), default=0)


def smallest_refused_value(knowledge: Knowledge) -> int:
    """The smallest size above ``largest_value`` whose trial has failed, or 0."""
    largest = largest_value(knowledge)
    return min((size for size in _sizes(knowledge, _REFUSED) if size > largest), default=0)


def spans_pages(scene: Scene) -> bool:
    """Whether the system is known to accept values that are larger than a page."""
    return largest_value(scene.knowledge) >= tuning.PAGE_SPANNING_BYTES


def may_span_pages(scene: Scene) -> bool:
    is_refused = 0 < smallest_refused_value(scene.knowledge) <= tuning.PAGE_SPANNING_BYTES
    return scene.offer.max_value_bytes >= tuning.PAGE_SPANNING_BYTES and not is_refused


def sizes_to_try(scene: Scene) -> list[int]:
    """At first a wide range. Later trials close in on the system's limit."""
    limit = scene.offer.max_value_bytes
    largest = largest_value(scene.knowledge)
    refused = smallest_refused_value(scene.knowledge)
    if largest >= limit:
        return []
    if not largest and refused:
        is_certain = scene.knowledge.count(f"{_REFUSED}{refused}") >= tuning.MOST_FAILED_TRIES
        return [] if is_certain else [refused]
    if not refused:
        return sorted({min(size, limit) for size in (*tuning.TRIAL_BYTES, limit) if size > largest})
    between = int(math.sqrt(largest * refused))
    return [between] if between > largest * tuning.SIZE_PRECISION else []


def value_bytes(scene: Scene, writes: float, total_bytes: float) -> int:
    """The largest accepted size at which that many writes stay within the total; 0 if that is no large value."""
    size = min(largest_value(scene.knowledge), scene.offer.max_value_bytes, int(total_bytes / max(1, writes)))
    return size if size >= tuning.SMALLEST_LARGE_VALUE else 0
