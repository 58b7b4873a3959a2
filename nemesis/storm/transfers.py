"""Scenarios that disturb a join or a state transfer. Any further fault may prevent those, so each makes one test."""

from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from nemesis.storm.broken_connections import lose_sender, sever_transfer
from nemesis.storm.catalogue import STIMULI
from nemesis.storm.composer import alone, scene_of
from nemesis.storm.effects import transfer_announcements
from nemesis.storm.episode import RELEASED, STIMULUS, STRIKE, TRAP, Aim, Episode, Hit, Opening
from nemesis.storm.joins import can_replace, crash_joiner, depose_during_join, join_steps, sparing_preparation
from nemesis.storm.kinds import ACTION, OUTAGES, SEVER, WITHHOLD
from nemesis.storm.ladders import STATE_TRANSFER
from nemesis.storm.memory import JOIN, NODE_RESTART, TRANSFER
from nemesis.storm.old_messages import overtaken_snapshot
from nemesis.storm.parts import Trait
from nemesis.storm.scenario import scenario
from nemesis.storm.scene import Scene
from nemesis.storm.script import Script
from nemesis.storm.slow_snapshot import can_slow_snapshot, with_slow_snapshot
from nemesis.storm.traps import own_steps, traps_at
from nemesis.storm.tuning import CENTRAL, DOMINANT, HIGH_COST, LESS, MAJOR, SMALLEST_CLUSTER

_SWEPT = (Trait.UNDISTURBED, Trait.SWEPT)


def _can_lag(scene: Scene) -> bool:
    """Whether the search knows how many writes a follower must miss."""
    return bool(STATE_TRANSFER.all_successes(scene.knowledge)) and TRANSFER in scene.weights(STIMULI)


def _can_join(scene: Scene) -> bool:
    is_pending = JOIN in STIMULI and not scene.knowledge.tally(JOIN).tries  # then a plain join is played first
    return can_replace(scene) and (is_pending or bool(join_steps(scene, own=True)))


def _cheapest_way(scene: Scene) -> str:
    """The stimulus that causes a state transfer at the lowest cost, or "" if none is known to cause one."""
    ways = [TRANSFER] if _can_lag(scene) else []
    if can_replace(scene) and any(transfer_announcements(scene.knowledge, JOIN)):
        ways.append(JOIN)
    return min(ways, key=scene.knowledge.cost, default="")


def _can_transfer(scene: Scene) -> bool:
    return bool(_cheapest_way(scene))


def _announcements(scene: Scene) -> list[str]:
    sending, receiving = transfer_announcements(scene.knowledge, _cheapest_way(scene))
    return [*sending, *receiving]


def _during(way: str, scene: Scene, disturb: Callable[[Script, Opening], object], name: str = STIMULUS) -> Episode:
    scene = scene_of(STIMULI[way], scene.having(*_SWEPT))
    episode = alone(STIMULI[way], scene)
    script = Script(scene, name)
    disturb(script, episode.opening)
    # A trap ends the recording when it fires. Other faults lead to sites that the stimulus alone does not reach.
    has_only_traps = all(fault.name == TRAP for fault in script.faults)
    context = way if has_only_traps else f"{way} with faults"
    return replace(episode, faults=(*episode.faults, *script.faults), context=context)


def _at_each_step(kind: str, script: Script, transfer: Opening) -> None:
    scene = script.scene
    script.faults += traps_at(scene, own_steps(scene, scene.stimulus, kind), kind, transfer)


@scenario(
    "crashed join",
    weight=DOMINANT,
    needs=("kill", "power"),
    after=(NODE_RESTART, JOIN),
    untested=_can_join,
    model="Open vSwitch 999ba294f",
)
def crashed_join(scene: Scene) -> Episode:
    return sparing_preparation(_during(JOIN, scene, crash_joiner), scene)


@scenario(
    "leaderless join",
    weight=CENTRAL,
    needs=OUTAGES,
    after=(NODE_RESTART, JOIN),
    untested=_can_join,
    model="Open vSwitch af5a99737",
)
def leaderless_join(scene: Scene) -> Episode:
    return _during(JOIN, scene, depose_during_join)


@scenario("kill sweep", weight=CENTRAL, needs=("kill",), ladder=STATE_TRANSFER, untested=_can_lag, model="etcd 10219")
def kill_sweep(scene: Scene) -> Episode:
    """Unlike a new member, this follower has an old state to mix up with the new one."""
    return _during(TRANSFER, scene, partial(_at_each_step, "kill"))


@scenario(
    "live transfer",
    weight=DOMINANT,
    needs=("partition",),
    min_nodes=SMALLEST_CLUSTER,
    affinity={Trait.NO_SURGES: LESS},
    requires=Trait.WATCHED,
    after=(NODE_RESTART,),
    model="etcd 15271",
)
def live_transfer(scene: Scene) -> Episode:
    """A snapshot replaces the state beneath open streams. A new or restarted node would have none."""
    return alone(STIMULI[TRANSFER], scene.having(*_SWEPT, Trait.STAYS_UP))


@scenario("io_error sweep", needs=("io_error",), cost=HIGH_COST, untested=_can_transfer)
def io_error_sweep(scene: Scene) -> Episode:
    episode = _during(_cheapest_way(scene), scene, partial(_at_each_step, "io_error"))
    return sparing_preparation(episode, scene)


@scenario("sever sweep", needs=(SEVER,), cost=HIGH_COST, untested=_can_transfer)
def sever_sweep(scene: Scene) -> Episode:
    return _during(_cheapest_way(scene), scene.having(Trait.LARGE_STATE), sever_transfer)


@scenario("sender sweep", needs=("kill",), cost=HIGH_COST, untested=lambda scene: bool(_announcements(scene)))
def sender_sweep(scene: Scene) -> Episode:
    return _during(_cheapest_way(scene), scene.having(Trait.LARGE_STATE), lose_sender)


@scenario("withhold sweep", needs=(WITHHOLD,), cost=HIGH_COST, untested=_can_transfer)
def withhold_sweep(scene: Scene) -> Episode:
    def withhold(script: Script, transfer: Opening) -> None:
        overtaken_snapshot(script, Aim(WITHHOLD, transfer))

    return replace(_during(_cheapest_way(scene), scene, withhold, STRIKE), hit=Hit(WITHHOLD, RELEASED))


@scenario("stall sweep", ladder=STATE_TRANSFER, untested=lambda scene: _can_lag(scene) and can_slow_snapshot(scene))
def stall_sweep(scene: Scene) -> Episode:
    scene = scene_of(STIMULI[TRANSFER], scene.having(*_SWEPT))
    return with_slow_snapshot(alone(STIMULI[TRANSFER], scene), scene)


@scenario(
    "member sweep",
    weight=MAJOR,
    needs=(ACTION,),
    requires=Trait.REMOVES_MEMBERS,
    ladder=STATE_TRANSFER,
    untested=_can_lag,
    model="etcd 2290",
)
def member_sweep(scene: Scene) -> Episode:
    return alone(STIMULI[TRANSFER], scene.having(*_SWEPT, Trait.CHANGES_MEMBERS))


@scenario("removal sweep", needs=(ACTION,), requires=Trait.REMOVES_MEMBERS, ladder=STATE_TRANSFER, untested=_can_lag)
def removal_sweep(scene: Scene) -> Episode:
    return member_sweep.build(scene.having(Trait.REMOVAL))
