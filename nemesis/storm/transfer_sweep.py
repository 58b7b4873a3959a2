"""The transfer sweep: a list of tests for a state transfer, which a campaign works through once it can cause one.

Transfers are expensive, and any further fault may prevent one. So each of these episodes has nothing but its test.
The tests depend on timing, so a long campaign works through the list again, in *rounds* that double in length.
"""

from msgspec.structs import replace

from nemesis.storm.broken_connections import lose_sender, sever_transfer
from nemesis.storm.effects import transfer_announcements
from nemesis.storm.episode import STIMULUS, STRIKE, Aim, Episode, Opening
from nemesis.storm.kinds import ACTION, SEVER, STALL, WITHHOLD
from nemesis.storm.knowledge import Knowledge
from nemesis.storm.ladders import STATE_TRANSFER
from nemesis.storm.late_requests import withhold_requests
from nemesis.storm.memory import TRANSFER
from nemesis.storm.old_messages import overtaken_snapshot
from nemesis.storm.parts import Trait
from nemesis.storm.scene import Scene
from nemesis.storm.script import Script
from nemesis.storm.slow_snapshot import can_slow_snapshot, slow_down_sender, with_slow_snapshot
from nemesis.storm.traps import own_steps, traps_at
from nemesis.storm.tuning import FIRST_SWEEP_ROUND

MEMBER = "member"
_LATE_REQUEST = "late request"
_REMOVAL = "removal"
_SENDER = "sender"
_BUSY_SENDER = "busy sender"
_TESTS = ("kill", MEMBER, SEVER, WITHHOLD, STALL, "io_error", _REMOVAL, _SENDER, _BUSY_SENDER, _LATE_REQUEST)
"""For ``MEMBER`` and ``_REMOVAL``, the members change while the follower is away. ``SEVER`` breaks the connections of
the transfer, and ``_SENDER`` crashes the leader during it. ``STALL`` holds up the follower's own snapshot, and
``_BUSY_SENDER`` the leader's.
With ``WITHHOLD``, an old snapshot follows the transfer, and with ``_LATE_REQUEST`` requests that the new one contains.
A fault of another kind hits the follower at each of its steps."""
_TRAITS = {
    MEMBER: (Trait.CHANGES_MEMBERS,),
    _REMOVAL: (Trait.CHANGES_MEMBERS, Trait.REMOVAL),
    SEVER: (Trait.LARGE_STATE,),
    _SENDER: (Trait.LARGE_STATE,),
}
_TRIES = 2


def due_test(scene: Scene) -> str:
    """The next test, or "" if none is left or possible. One whose transfer or faults did not happen is repeated."""
    knowledge = scene.knowledge
    if not STATE_TRANSFER.all_successes(knowledge):
        return ""
    for test in _TESTS:
        is_done = knowledge.count(_passed(knowledge, _part(test))) or _tries(knowledge, test) >= _TRIES
        if not is_done and _is_possible(scene, test):
            return test
    return ""


def tests_begun(knowledge: Knowledge) -> int:
    return sum(_tries(knowledge, test) for test in _TESTS)


def _tries(knowledge: Knowledge, test: str) -> int:
    return knowledge.count(_tried(knowledge, test))


def _is_possible(scene: Scene, test: str) -> bool:
    if test in (MEMBER, _REMOVAL):
        return scene.has(ACTION) and bool(scene.offer.additions())
    if test in (STALL, _BUSY_SENDER):
        return can_slow_snapshot(scene)
    if test in (WITHHOLD, SEVER):
        return scene.has(test)
    if test == _SENDER:
        return scene.has("kill") and any(transfer_announcements(scene.knowledge))
    if test == _LATE_REQUEST:  # with such an action, the stimulus "late requests" restores a snapshot more cheaply
        return scene.has(WITHHOLD) and Trait.COMPACTS_ON_REQUEST not in scene.traits
    return scene.has(test) and bool(own_steps(scene, TRANSFER, test))


def traits_of(test: str) -> tuple[Trait, ...]:
    return (Trait.UNDISTURBED, Trait.SWEPT, *_TRAITS.get(test, ()))


def with_test(episode: Episode, scene: Scene, test: str) -> Episode:
    """``episode`` is a state transfer without further parts."""
    scene.knowledge.note(_tried(scene.knowledge, test))
    episode = replace(episode, parts=(*episode.parts, _part(test)))
    if test in (MEMBER, _REMOVAL):
        return episode
    if test == STALL:
        return with_slow_snapshot(episode, scene)
    if test == WITHHOLD:
        return _with_old_snapshot(episode, scene)
    additions = {
        SEVER: sever_transfer,
        _SENDER: lose_sender,
        _BUSY_SENDER: slow_down_sender,
        _LATE_REQUEST: _late_requests,
    }
    if test in additions:
        script = Script(scene, STIMULUS)
        additions[test](script, episode.opening)
        # An ordinary transfer does not reach the sites that these faults lead to.
        return replace(episode, faults=(*episode.faults, *script.faults), context=f"{TRANSFER} with {_part(test)}")
    traps = traps_at(scene, own_steps(scene, TRANSFER, test), test, episode.opening)
    return replace(episode, faults=(*episode.faults, *traps))


def _with_old_snapshot(episode: Episode, scene: Scene) -> Episode:
    strike = Script(scene, STRIKE)
    hit = overtaken_snapshot(strike, Aim(WITHHOLD, episode.opening))
    return replace(episode, faults=(*episode.faults, *strike.faults), hit=hit)


def _late_requests(script: Script, opening: Opening) -> None:
    """The leader's connections stall too. So they must be replaced before the follower leaves, or no write commits."""
    scene = script.scene
    lead_ns = scene.dice.moment_ns + scene.dice.patience_ns
    length_ns = lead_ns + opening.strike_ns + opening.grace_ns
    withhold_requests(script, scene.cluster.followers, length_ns, at_ns=-lead_ns)


def note_transfer(knowledge: Knowledge, episode: Episode) -> None:
    """Call this if the transfer of an episode with a test has happened."""
    knowledge.note(_passed(knowledge, episode.parts[-1]))


def _part(test: str) -> str:
    return f"{test} sweep"


def _tried(knowledge: Knowledge, test: str) -> str:
    return _in_this_round(knowledge, f"transfer sweep: {test}")


def _passed(knowledge: Knowledge, part: str) -> str:
    return _in_this_round(knowledge, f"transfer in {part}")


def _in_this_round(knowledge: Knowledge, key: str) -> str:
    """A key for ``Memory.tried``."""
    earlier_rounds = (knowledge.known.episodes // FIRST_SWEEP_ROUND).bit_length()
    return f"{key}, round {earlier_rounds + 1}" if earlier_rounds else key
