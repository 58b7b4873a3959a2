"""Finds the fields in which a kind of message has its ballot and its instance.

An acceptor that prints "accepted 7 3 x" has just received a message with 7, 3 and x in it. Other messages may have those
by chance, but only the real request has them in the same fields at every vote.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import islice, product
from typing import NamedTuple

from harness.programs.consensus.explaining.message_content import ANY_POSITION, Content, Entry, FieldPath

MAX_COMBINATIONS = 200
MAX_KINDS = 8
LEAST_SHARE = 0.6
WITHOUT_INSTANCE = 0.7
"""How much a match counts if the layout leaves out the instance. Such a layout matches more often by chance."""
ANYWHERE_IN_LIST = 0.9
"""Likewise, if the instance may be any item of a list."""
NEARNESS = 0.05
"""How much more a match counts if the message is next to the step. It decides between layouts that match equally often."""


class Marks(NamedTuple):
    """What the messages of a step must have."""

    ballot: tuple[str, ...]
    """Its words."""
    instance: str
    """Empty if the step holds for all instances, or there is only one."""
    items: tuple[str, ...] = ()
    """Those of the value, which may be anywhere in the message."""


class Layout(NamedTuple):
    kind: str
    ballot: tuple[FieldPath, ...]
    """A path for each word of the ballot."""
    instance: FieldPath | None

    def matches(self, content: Content, marks: Marks) -> bool:
        if content.kind != self.kind or len(self.ballot) != len(marks.ballot):
            return False
        fields = list(zip(self.ballot, marks.ballot, strict=True))
        if self.instance is not None:
            fields.append((self.instance, marks.instance))
        has_fields = any(all(content.has(entry, *field) for field in fields) for entry in content.entries)
        return has_fields and content.contains(marks.items)


class Example(NamedTuple):
    """A step, and the messages among which its own may be. The nearest comes first."""

    marks: Marks
    messages: Sequence[Content]
    excuses: Sequence[Content] = ()
    """If a layout matches one of these, the step needs no message. A leader does not ask itself for its vote."""


def find_layouts(examples: Sequence[Example], *, needs_instance: bool) -> list[Layout]:
    """The layout that matches the most examples, if it matches ``LEAST_SHARE`` of them.

    Other kinds with the same paths follow, as far as they match examples that are left over.
    """
    matches = [_matches(example, needs_instance=needs_instance) for example in examples]
    found: list[Layout] = []
    while len(found) < MAX_KINDS:
        scores: defaultdict[Layout, float] = defaultdict(float)
        for example, ranks in zip(examples, matches, strict=True):
            for layout, rank in ranks.items():
                if not found or _has_same_paths(layout, found[0]):
                    scores[layout] += _score(layout, example.marks, rank)
        if not scores:
            break
        best = max(scores, key=lambda layout: (round(scores[layout], 6), _is_ballot_in_one_place(layout)))
        found.append(best)
        matches = [{} if _is_explained(one, [best]) else ranks for one, ranks in zip(examples, matches, strict=True)]
    explained = sum(_is_explained(example, found) for example in examples)
    return found if explained >= LEAST_SHARE * len(examples) else []


def _is_explained(example: Example, layouts: list[Layout]) -> bool:
    contents = {*example.messages, *example.excuses}
    return any(layout.matches(content, example.marks) for layout in layouts for content in contents)


def _score(layout: Layout, marks: Marks, rank: int) -> float:
    score = 1 + NEARNESS / (1 + rank)
    if layout.instance is None:
        return score * WITHOUT_INSTANCE if marks.instance else score
    return score * ANYWHERE_IN_LIST if layout.instance[-1] == ANY_POSITION else score


def _has_same_paths(one: Layout, other: Layout) -> bool:
    return (one.ballot, one.instance) == (other.ballot, other.instance)


def _is_ballot_in_one_place(layout: Layout) -> bool:
    """The last word of a ballot often equals the sender's field too."""
    return len({path[:-2] for path in layout.ballot}) == 1


def _matches(example: Example, *, needs_instance: bool) -> dict[Layout, int]:
    """Each layout that matches the example, with the rank of its nearest message."""
    marks = example.marks
    ranks: dict[Layout, int] = {}
    for rank, content in enumerate(dict.fromkeys(example.messages)):
        if not content.contains((*marks.ballot, *marks.items)):
            continue
        for entry in content.entries:
            for layout in islice(_layouts_in(content.kind, entry, marks), MAX_COMBINATIONS):
                if layout.instance or not (needs_instance and marks.instance):
                    ranks.setdefault(layout, rank)
    return ranks


def _layouts_in(kind: str, entry: Entry, marks: Marks) -> Iterator[Layout]:
    if not marks.ballot:
        return
    single = [path for path in entry if path[-1] != ANY_POSITION]
    ballot_paths = [[path for path in single if word in entry[path]] for word in marks.ballot]
    instance_paths: list[FieldPath | None] = [path for path in entry if marks.instance in entry[path]]
    for ballot in product(*ballot_paths):
        for instance in (*instance_paths, None):
            if len({*ballot, instance}) == len(ballot) + 1:
                yield Layout(kind, ballot, instance)
