"""The coverage points of a user's Paxos, and the words in which a verdict reports their counts.

A PASS lists the situations in which a certain mistake could have shown. The wider counts, such as ``SECOND_BALLOT``,
only steer the search and choose the advice. A situation that the program's lines cannot show has no count.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from harness.record.scope import Scope
from harness.text.lists import joined
from harness.text.plurals import count
from nemesis.strategies.explored import FLOODED, HINDERED, LAGS, skips_after

ADOPTED = "instances where a rival proposer had to adopt a value"
DIFFERENT_REPORTS = "instances where the promises reported different values"
VOTE_SHORT = "instances where a ballot stayed one vote short of a quorum"
LOWER_BALLOT = "instances where a lower ballot came after a promise"
LOWER_AFTER_RESTART = "instances where a lower ballot came after a restart"
REPORT_AFTER_RESTART = "instances where only restarted acceptors knew a value"
VOTE_BELOW_PROMISE = "instances where a vote came below another acceptor's promise"
"""Present only if the requests could not be seen. It then stands in for the two counts of lower ballots."""
ADOPTED_BY_ANYONE = "instances where a later ballot had to adopt a value"
"""Present only if it is above 0, and the ballots' proposers could not be seen. It then stands in for ``ADOPTED``."""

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

SKIPS = "skips of a learner"
DISTURBED_SKIPS = "skips that a fault has disturbed"
"""These two are present only with ``skips_instances``."""

SUSPICIOUS_IN_INCARNATION = "suspicious steps within one incarnation"
SUSPICIOUS_ACROSS_RESTART = "suspicious steps across a restart"
"""These two are present only if they are above 0, since a correct program has none."""
RESTARTS = "restarts of a node"
REPLACED_FILES = "files that were replaced under load"
"""Likewise, since many programs have none."""

MISTAKES = {
    ADOPTED: "ignores the accepted values",
    DIFFERENT_REPORTS: "does not take the highest vote",
    VOTE_SHORT: "learns from too few votes",
    LOWER_BALLOT: "ignores its promises",
    LOWER_AFTER_RESTART: "does not save its promises",
    REPORT_AFTER_RESTART: "does not save its votes",
}
"""A listed situation -> what a program does wrong, if it fails there."""
_OTHER_MISTAKES = {
    SECOND_BALLOT: "has a wrong phase 1",
    AFTER_CHOICE: "replaces a chosen value",
    RIVAL_VALUES: "adds up the votes for different values",
    AFTER_RIVAL_VALUES: MISTAKES[DIFFERENT_REPORTS],
    AFTER_RESTART: "forgets its ballots in a restart",
    COMPETING: "lets two proposers decide one instance",
    DURING_ABSENCE: "overwrites what was decided while an agent was away",
    HANDED_OVER: "loses a value that only one learner has learned",
    VOTE_BELOW_PROMISE: MISTAKES[LOWER_BALLOT],
}
"""Likewise for the wider counts."""
_WIDER = (SECOND_BALLOT, AFTER_CHOICE, RIVAL_VALUES, AFTER_RIVAL_VALUES, AFTER_RESTART)
_STAND_INS = {VOTE_BELOW_PROMISE: (LOWER_BALLOT, LOWER_AFTER_RESTART), ADOPTED_BY_ANYONE: (ADOPTED,)}
_OF_VOTES = (*MISTAKES, *_STAND_INS, *_WIDER, SUSPICIOUS_IN_INCARNATION, SUSPICIOUS_ACROSS_RESTART)
_OF_LEARNERS = {
    COMPETING: "a value competed with another proposer's",
    DURING_ABSENCE: "a value was decided while an agent was away",
    HANDED_OVER: "an instance ended without its first learner",
}
_OF_SNAPSHOTS = {
    SKIPS: "a learner skipped instances, as after a snapshot",
    DISTURBED_SKIPS: "a fault came while such a learner caught up",
}
_NAMES = frozenset(
    {*_OF_VOTES, *_OF_LEARNERS, *_OF_SNAPSHOTS, *map(skips_after, LAGS), REPLACED_FILES, RESTARTS, HINDERED, FLOODED}
)

Counts = Mapping[str, int]


class SituationLine(NamedTuple):
    situation: str
    """In words, such as ``a lower ballot came after a promise``."""
    times: int


def paxos_situations(reached: Counts) -> dict[str, int]:
    """Leaves out all other coverage points."""
    return {name: times for name, times in reached.items() if name in _NAMES or name.startswith(WITHOUT)}


def observable(counts: Counts) -> Counts:
    """What cannot be seen has the count 0, although it may have happened."""
    hidden = {name for stand_in, names in _STAND_INS.items() if stand_in in counts for name in names}
    return {name: times for name, times in counts.items() if times or name not in hidden}


def situation_lines(counts: Counts) -> list[SituationLine]:
    """What a PASS lists. Empty for another kind of system."""
    return [SituationLine(_in_words(name), counts[name]) for name in _listed(observable(counts))]


def _listed(counts: Counts) -> list[str]:
    """The most telling group of which there are counts."""
    for names in ((*MISTAKES, *_STAND_INS), _WIDER, _OF_LEARNERS):
        if listed := [name for name in names if name in counts]:
            return listed + [name for name in _OF_SNAPSHOTS if name in counts]
    return []


def _in_words(name: str) -> str:
    words = (_OF_LEARNERS | _OF_SNAPSHOTS).get(name)
    return words or name.removeprefix("instances where ").removeprefix("instances with ")


def never_happened(
    counts: Counts, *, is_search: bool, not_tried: Sequence[str] = (), scope: Scope | None = None
) -> str:
    """What a PASS has not tested, and what to change. It is empty only if no count is 0, or for another kind of system.

    ``not_tried``: the kinds of fault in the fault model that never took effect.
    """
    if DURING_ABSENCE not in counts:
        return ""
    counts = observable(counts)
    scope = scope or Scope("")
    if is_search and scope.is_without_faults:
        return "No run had a fault, so little was tested. If you passed `--faults none`, leave it out."
    gaps = list(_gaps(counts, scope))
    has_fixed_faults = not is_search or scope.has_written_plan
    advice = [] if has_fixed_faults else list(_obstacles(counts, not_tried, scope))
    if gaps and not advice:
        advice = [
            "`torture simulate` searches for that, without `--plan`." if has_fixed_faults else "Search for longer."
        ]
    sentences = [*gaps, *_missing_patterns(counts, scope), *advice]
    if ADOPTED_BY_ANYONE in counts and ADOPTED not in counts:
        sentences.append(
            "The test for ignoring accepted values was weak, since the harness could not tell the proposers apart."
        )
    if not sentences and (mistakes := [_mistake_at(name) for name, times in counts.items() if not times]):
        sentences.append(_could_pass(mistakes))
    return " ".join(sentences)


def tested_mistakes(counts: Counts) -> str:
    """How many of the classic mistakes that the program could make had a chance to show. Empty if none had."""
    possible = [name for name in MISTAKES if name in counts]
    tested = [name for name in possible if counts[name]]
    # A stand-in says nothing about restarts, so it counts only for its first situation.
    likely = {first for stand_in, (first, *_) in _STAND_INS.items() if counts.get(stand_in)}
    weakly_tested = likely.intersection(possible).difference(tested)
    if not tested and not weakly_tested:
        return ""
    text = f"tests for {len(tested)} of {count(len(possible), 'classic Paxos mistake')}"
    return f"{text}, and weaker ones for {len(weakly_tested)}" if weakly_tested else text


def _mistake_at(name: str) -> str:
    if name.startswith(WITHOUT):
        return f"cannot go on without {name.removeprefix(WITHOUT)}"
    return _OTHER_MISTAKES.get(name, f"mishandles {name}")


def _could_pass(mistakes: Sequence[str]) -> str:
    return f"The program could pass even if it {joined(list(dict.fromkeys(mistakes)), 'or')}."


def _missing_patterns(counts: Counts, scope: Scope) -> Iterator[str]:
    if SECOND_BALLOT not in counts and scope.has_clients:
        yield "The learners and the clients' results were checked, but no votes."
        yield "A classic Paxos or a Raft shows its mistakes sooner if it declares `promised` and `accepted`."
    elif SECOND_BALLOT not in counts and scope.has_invariants:
        yield "Only the learners and your own invariants were checked, and few mistakes reach them."
        yield 'A Raft or a classic Paxos can also print its votes; see "Promises and votes" in the manual.'
    elif SECOND_BALLOT not in counts:
        yield "Only the learners were checked, and few mistakes reach them."
        yield "In a classic Paxos or a Raft, print the promises and votes, and declare `promised` and `accepted`."
    elif DIFFERENT_REPORTS in counts and LOWER_BALLOT not in counts and VOTE_BELOW_PROMISE not in counts:
        yield "No promise was checked: let the acceptors print them, and declare `promised`."


def _gaps(counts: Counts, scope: Scope) -> Iterator[str]:
    mistakes = [mistake for name, mistake in MISTAKES.items() if counts.get(name) == 0]
    if counts.get(VOTE_BELOW_PROMISE) == 0 and LOWER_BALLOT not in counts:
        mistakes.append(MISTAKES[LOWER_BALLOT])
    if counts.get(SECOND_BALLOT) == 0 and scope.has_takeover:
        yield "No instance of the search had a second ballot, so phase 1 was not tested."
    elif counts.get(SECOND_BALLOT) == 0:
        yield "No ballot ever had a rival in its instance, so phase 1 was not tested."
    elif mistakes:
        yield _could_pass(mistakes)
    elif counts.get(AFTER_CHOICE) == 0:
        yield f"No ballot followed a chosen value. {_could_pass([_mistake_at(AFTER_CHOICE)])}"
    if counts.get(SKIPS) == 0:
        yield "No learner skipped instances, so no snapshot was tested."
        yield f"A long search reaches those that are made at least every {max(LAGS)} instances."
    elif counts.get(DISTURBED_SKIPS) == 0:
        yield "No fault came while a learner caught up from a snapshot."


def _obstacles(counts: Counts, not_tried: Sequence[str], scope: Scope) -> Iterator[str]:
    never_replaced = [name.removeprefix(WITHOUT) for name in counts if name.startswith(WITHOUT) and not counts[name]]
    nodes = " or ".join(sorted(never_replaced))
    if scope.has_takeover and (never_replaced or not counts[DURING_ABSENCE]):
        yield f"The trial saw a takeover, but the search has not yet replaced {nodes or 'an agent'}: search for longer."
    elif never_replaced:
        yield f"Nothing was decided without {nodes}: let another proposer take over, or search for longer."
    elif not counts[DURING_ABSENCE]:
        yield "Nothing was decided while an agent was away: let the program run for longer."
    if counts.get(COMPETING) == 0:
        has_several = sum(name.startswith(WITHOUT) for name in counts) > 1
        remedy = "search for longer" if has_several else "give values to several of them"
        yield f"No two proposers had values at the same time: {remedy}."
    if counts.get(HANDED_OVER) == 0 and SECOND_BALLOT not in counts:
        yield _could_pass([_mistake_at(HANDED_OVER)])
    if "kill" in not_tried:
        yield "No kill was tried: search for longer."
