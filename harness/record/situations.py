"""The coverage points of a user's Paxos, and the words in which a verdict reports their counts.

Many mistakes can show only in one of these situations. Reaching it does not prove that the mistake is absent, so the
words claim only what was counted. A point that the program's lines cannot show has no count.
"""

from collections.abc import Iterator, Mapping

SECOND_BALLOT = "instances with a second ballot"
AFTER_CHOICE = "instances with a ballot after a value was chosen"
RIVAL_VALUES = "instances with votes for different values"
AFTER_RIVAL_VALUES = "instances with a ballot after different votes"
AFTER_RESTART = "instances with a rival ballot after an acceptor's restart"
COMPETING = "values that competed with another proposer's"
DURING_ABSENCE = "instances decided while an agent was away"
HANDED_OVER = "instances finished while their first learner was away"
WITHOUT = "instances decided without "
"""A node's name follows."""

_OF_VOTES = {
    SECOND_BALLOT: "a second ballot",
    AFTER_CHOICE: "a ballot after a value was chosen",
    RIVAL_VALUES: "votes for different values",
    AFTER_RIVAL_VALUES: "a ballot after such votes",
    AFTER_RESTART: "a rival ballot after an acceptor's restart",
}
_NAMES = frozenset({*_OF_VOTES, COMPETING, DURING_ABSENCE, HANDED_OVER})

Counts = Mapping[str, int]


def paxos_situations(reached: Counts) -> dict[str, int]:
    """Leaves out all other coverage points."""
    return {name: count for name, count in reached.items() if name in _NAMES or name.startswith(WITHOUT)}


def steering_situations(counts: Counts) -> dict[str, int]:
    """The counts that steer the search. If the program prints its votes, only situations about votes are used."""
    names = _OF_VOTES if SECOND_BALLOT in counts else _NAMES
    return {name: count for name, count in counts.items() if name in names}


def survived(counts: Counts) -> str:
    """The counts in one sentence; "" for another kind of system."""
    if SECOND_BALLOT in counts:
        first, *others = (name for name in _OF_VOTES if name in counts)
        parts = [f"{counts[name]:,} with {_OF_VOTES[name]}" for name in others]
        return ", ".join([_counted(counts[first], first), *parts])
    return ", ".join(
        _counted(counts[name], name) for name in (COMPETING, DURING_ABSENCE, HANDED_OVER) if name in counts
    )


def _counted(count: int, name: str) -> str:
    plural, _, rest = name.partition(" ")
    if count == 1:
        return f"1 {plural.removesuffix('s')} {rest.replace('their', 'its')}"
    return f"{count:,} {name}"


def never_happened(counts: Counts, *, is_search: bool) -> str:
    """Why a PASS is worth little, and what to change; "" if ballots had rivals, and for another kind of system."""
    if DURING_ABSENCE not in counts:
        return ""
    if SECOND_BALLOT not in counts:
        sentences = [
            "Only the learners were checked, and few mistakes reach them.",
            "Let the acceptors print their promises and votes, and declare `promised` and `accepted`.",
        ]
        return " ".join([*sentences, *(_missed_by_learners(counts) if is_search else ())])
    if not counts[SECOND_BALLOT]:
        gap = "No ballot ever had a rival, so phase 1 was not tested."
    elif not counts[AFTER_CHOICE]:
        gap = "No ballot followed a chosen value, so a proposer that ignores accepted values could pass."
    else:
        return ""
    if not is_search:
        return f"{gap} `torture simulate` searches for that."
    return f"{gap} {next(_obstacles(counts), 'Search for longer.')}"


def _missed_by_learners(counts: Counts) -> Iterator[str]:
    yield from _obstacles(counts)
    if counts.get(HANDED_OVER) == 0:
        yield "No instance was finished while its first learner was away."


def _obstacles(counts: Counts) -> Iterator[str]:
    never_replaced = [name.removeprefix(WITHOUT) for name in counts if name.startswith(WITHOUT) and not counts[name]]
    if never_replaced:
        nodes = " or ".join(sorted(never_replaced))
        yield f"Nothing was decided without {nodes}: let another proposer take over, or search for longer."
    elif counts.get(COMPETING) == 0:
        yield "No two proposers had values at the same time: give values to several of them."
    elif not counts[DURING_ABSENCE]:
        yield "Nothing was decided while an agent was away: let the program run for longer."
