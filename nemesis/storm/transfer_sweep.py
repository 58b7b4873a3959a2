"""The transfer sweep: a list of tests for a state transfer, which a campaign works through once it can cause one.

Transfers are expensive, and any further fault may prevent one. So each of these episodes has nothing but its test.
"""

from msgspec.structs import replace

from nemesis.storm.episode import STIMULUS, STRIKE, Aim, Episode
from nemesis.storm.kinds import ACTION, STALL, WITHHOLD
from nemesis.storm.knowledge import Knowledge
from nemesis.storm.ladders import STATE_TRANSFER
from nemesis.storm.late_requests import withhold_requests
from nemesis.storm.memory import TRANSFER
from nemesis.storm.old_messages import overtaken
from nemesis.storm.parts import Trait
from nemesis.storm.scene import Scene
from nemesis.storm.script import Script
from nemesis.storm.slow_snapshot import can_slow_snapshot, with_slow_snapshot
from nemesis.storm.traps import own_steps, traps_at

MEMBER = "member"
_TESTS = ("kill", MEMBER, STALL, WITHHOLD, "io_error")
"""For ``MEMBER``, a node is added while the follower is away. ``STALL`` holds up the follower's own snapshot.
With ``WITHHOLD``, old messages follow the transfer. A fault of another kind hits the follower at each of its steps."""
_TRIES = 2
_DECISION = "transfer sweep"


def due_test(scene: Scene) -> str:
    """The next test, or "" if none is left or possible. One whose transfer did not happen is repeated."""
    knowledge = scene.knowledge
    if not STATE_TRANSFER.all_successes(knowledge):
        return ""
    for test in _TESTS:
        is_done = knowledge.count(_passed(_part(test))) or knowledge.times_chosen(_DECISION, test) >= _TRIES
        if not is_done and _is_possible(scene, test):
            return test
    return ""


def tests_begun(knowledge: Knowledge) -> int:
    return sum(knowledge.times_chosen(_DECISION, test) for test in _TESTS)


def _is_possible(scene: Scene, test: str) -> bool:
    if test == MEMBER:
        return scene.has(ACTION) and bool(scene.offer.additions())
    if test == STALL:
        return can_slow_snapshot(scene)
    if test == WITHHOLD:
        return scene.has(WITHHOLD)
    return scene.has(test) and bool(own_steps(scene, TRANSFER, test))


def traits_of(test: str) -> tuple[Trait, ...]:
    return (Trait.UNDISTURBED, Trait.SWEPT, *([Trait.NEW_MEMBER] if test == MEMBER else []))


def with_test(episode: Episode, scene: Scene, test: str) -> Episode:
    """``episode`` is a state transfer without further parts."""
    scene.knowledge.note(f"{_DECISION}: {test}")
    episode = replace(episode, parts=(*episode.parts, _part(test)))
    if test == MEMBER:
        return episode
    if test == STALL:
        return with_slow_snapshot(episode, scene)
    if test == WITHHOLD:
        return _with_old_messages(episode, scene)
    traps = traps_at(scene, own_steps(scene, TRANSFER, test), test, episode.opening)
    return replace(episode, faults=(*episode.faults, *traps))


def _with_old_messages(episode: Episode, scene: Scene) -> Episode:
    """The follower gets its first snapshot after a newer one, and then requests that this one already contains."""
    opening = episode.opening
    strike = Script(scene, STRIKE)
    hit = overtaken(strike, Aim(WITHHOLD, opening))
    requests = Script(scene, STIMULUS)
    senders = [node for node in scene.cluster.followers if node != opening.subject]
    withhold_requests(requests, senders, opening.strike_ns + opening.grace_ns)
    return replace(episode, faults=(*episode.faults, *requests.faults, *strike.faults), hit=hit)


def note_transfer(knowledge: Knowledge, episode: Episode) -> None:
    """Call this if the transfer of an episode with a test has happened."""
    knowledge.note(_passed(episode.parts[-1]))


def _part(test: str) -> str:
    return f"{test} sweep"


def _passed(part: str) -> str:
    return f"transfer in {part}"
