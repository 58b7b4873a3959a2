"""Stimuli that disturb the nodes while they take their own snapshots. The nodes then restart from what they have stored.

A snapshot that an action asks for usually finds its node idle, and with too short a log to remove anything.
"""

from nemesis.aliases import LEADER
from nemesis.plan import SECOND
from nemesis.sites import FILE
from nemesis.storm import tuning
from nemesis.storm.compaction import compacting_action, snapshot_steps
from nemesis.storm.episode import FOLLOW_UP, TRIGGER_NODE, Opening
from nemesis.storm.kinds import ACTION, INTERLEAVE
from nemesis.storm.ladders import STATE_TRANSFER
from nemesis.storm.memory import SURGE
from nemesis.storm.parts import Trait
from nemesis.storm.races import interleave_work_of
from nemesis.storm.scenario import COMPLETE, scenario
from nemesis.storm.script import Script, group
from nemesis.storm.sizes import value_bytes
from nemesis.storm.tuning import FAR_LESS, FLASH, HEAD_START, MAJOR, NEVER, NORMAL, SMALLEST_CLUSTER, WRITES_TOGETHER

_DISCARDING = tuple(f"{FILE}{operation} " for operation in ("rename", "remove", "truncate"))


@scenario(
    "busy snapshot",
    needs=(INTERLEAVE,),
    traits=COMPLETE,
    affinity={Trait.NO_SURGES: NEVER, Trait.THREADS: MAJOR, Trait.ONE_PROCESSOR: FAR_LESS},
    after=(SURGE,),
    model="NATS 2803",
)
def busy_snapshot(script: Script) -> Opening:
    """Writes go on during the snapshots, and overtake the threads that take them."""
    scene, dice = script.scene, script.dice
    compaction = compacting_action(scene)
    held_ns = interleave_work_of(script, f"{ACTION} {compaction}" if compaction else SURGE)
    if compaction:
        length_ns = 2 * dice.short_ns + held_ns
        script.surge(LEADER, length_ns, params={**tuning.BUSY_WRITES, "together": tuning.BUSY_WRITES["clients"]})
        for node in script.cluster.members:
            script.act(compaction, node, at_ns=dice.moment_ns + dice.within(dice.short_ns))
    else:
        length_ns = script.backlog_ns(tuning.PERIODS_IN_BACKLOG / 2)
        script.pile_up(length_ns)
    _keep_retrying(script, length_ns)
    afterwards = Script(scene, FOLLOW_UP)
    # If all nodes restarted, they could all go wrong in the same way, and still agree.
    afterwards.crash(group(script.cluster.followers or [LEADER]), FLASH)
    return script.opening(afterwards=tuple(afterwards.faults))


def _keep_retrying(script: Script, length_ns: int) -> None:
    """A follower gets its answers late, so it repeats requests. A snapshot then falls between the copies of some."""
    if len(script.cluster.members) >= SMALLEST_CLUSTER:
        node = script.cluster.follower
        # In one step, the delay would be a silence that starts an election.
        step_ns = script.dice.time(HEAD_START)
        script.delay(node, length_ns + 2 * step_ns, by=step_ns, at_ns=-2 * step_ns)
        script.delay(node, length_ns, by=step_ns)
        script.surge(node, length_ns, params=tuning.PATIENT_WRITES)


@scenario(
    "failed snapshot",
    needs=("io_error",),
    traits=COMPLETE,
    affinity={Trait.NO_SURGES: NEVER},
    requires=Trait.KNOWS_SNAPSHOTS,
    after=("large batch",),
)
def failed_snapshot(script: Script) -> Opening:
    """Each node's snapshot fails at another step. Survivors restart as usual."""
    for trigger, at_ns in _cause_snapshots(script, snapshot_steps(script.scene)):
        script.add("io_error", TRIGGER_NODE, script.dice.moment_ns, on=trigger, at_ns=at_ns, params={"operations": 1})
    return script.opening()


@scenario(
    "interrupted snapshot",
    needs=("kill",),
    traits=COMPLETE,
    affinity={Trait.NO_SURGES: NEVER},
    requires=Trait.KNOWS_SNAPSHOTS,
    after=("large batch",),
)
def interrupted_snapshot(script: Script) -> Opening:
    """Each node is killed at another step, first at those that give up old data. Then all lose power."""
    steps = sorted(snapshot_steps(script.scene), key=lambda step: not step.startswith(_DISCARDING))
    for trigger, at_ns in _cause_snapshots(script, steps):
        script.add("kill", TRIGGER_NODE, FLASH, on=trigger, at_ns=at_ns)
    afterwards = Script(script.scene, FOLLOW_UP)
    afterwards.add("power", group(script.cluster.members), FLASH)
    return script.opening(afterwards=tuple(afterwards.faults))


def _cause_snapshots(script: Script, steps: list[str]) -> list[tuple[str, int]]:
    """Returns a trigger at the next of the steps for each node, with the time from which to wait for it."""
    scene, dice = script.scene, script.dice
    compaction = compacting_action(scene)
    at_ns = 0
    if not compaction:  # the next snapshot would repair the disk
        _fill_log(script, script.backlog_ns(tuning.PERIODS_IN_BACKLOG / 2))
    elif scene.take_turns("log", {"long": NORMAL, "short": NORMAL}) == "long":
        length_ns = STATE_TRANSFER.sufficient_ns(scene.knowledge) or script.backlog_ns()
        _fill_log(script, length_ns)
        at_ns = length_ns + dice.moment_ns
    triggers = []
    for node in script.cluster.members:
        step = scene.take_turns("failed step", dict.fromkeys(steps, NORMAL))
        triggers.append((f"agent {node} {step}", at_ns))
        if compaction:
            script.act(compaction, node, at_ns=at_ns)
    return triggers


def _fill_log(script: Script, length_ns: int) -> None:
    """Many programs remove only whole segments of their logs, which short values would not fill."""
    size = value_bytes(script.scene, script.scene.knowledge.surge_rate * length_ns / SECOND, max(tuning.SURGE_BYTES))
    script.surge(LEADER, length_ns, params={"together": max(WRITES_TOGETHER), "value_bytes": size})
