"""A test of a state transfer in which the follower is still saving a snapshot of its own.

That and the transfer then compete for the same locks and files.
"""

from msgspec.structs import replace

from nemesis.aliases import LEADER
from nemesis.sites import FILE
from nemesis.storm.compaction import compacting_action, snapshot_steps
from nemesis.storm.episode import FOLLOW_UP, STIMULUS, STRIKE, STRUCK, TRIGGER_NODE, Episode, Opening
from nemesis.storm.kinds import STALL
from nemesis.storm.ladders import STATE_TRANSFER
from nemesis.storm.scene import Scene
from nemesis.storm.script import ISOLATE, Script
from nemesis.storm.tuning import FLASH, NEVER, NORMAL


def can_slow_snapshot(scene: Scene) -> bool:
    return scene.has(STALL) and scene.has("partition") and bool(_first_sync(scene))


def with_slow_snapshot(transfer: Episode, scene: Scene) -> Episode:
    script = Script(scene, STIMULUS)
    opening = transfer.opening
    afterwards = Script(scene, FOLLOW_UP)
    afterwards.crash(opening.subject, FLASH)
    transfer = replace(transfer, after_recovery=tuple(afterwards.faults))
    # A node that has just restarted may have applied nothing that it could save.
    moments = {"on return": NORMAL if compacting_action(scene) else NEVER, "before": NORMAL}
    if scene.take_turns("own snapshot", moments) == "on return":
        _request_on_return(script, opening)
        return replace(transfer, faults=(*transfer.faults, *script.faults))
    _cut_off_in_snapshot(script, opening)
    # The ladder's lengths are for a follower that is down.
    return replace(transfer, faults=tuple(script.faults), opening=replace(opening, strike_ns=0, attempt=None))


def _request_on_return(script: Script, opening: Opening) -> None:
    """The follower is isolated when it returns, for long enough that it can begin a snapshot of its old state."""
    scene, dice, node = script.scene, script.dice, opening.subject
    cut_ns = opening.strike_ns - dice.moment_ns
    request_ns = opening.strike_ns + scene.knowledge.restart_ns + dice.short_ns
    script.add("partition", node, request_ns + dice.short_ns - cut_ns, at_ns=cut_ns, params=ISOLATE)
    script.act(compacting_action(scene), node, at_ns=request_ns)
    _stall(script, opening, dice.short_ns, at_ns=request_ns)


def _cut_off_in_snapshot(script: Script, opening: Opening) -> None:
    """The follower begins a snapshot. It cannot crash then, so a partition makes it miss the next writes."""
    # Twice the usual length, because its connections buffer some of those writes.
    writing_ns = 2 * (STATE_TRANSFER.sufficient_ns(script.scene.knowledge) or script.backlog_ns())
    away_ns = writing_ns
    if compaction := compacting_action(script.scene):
        script.act(compaction, opening.subject)
        script.act(compaction, LEADER, on=STRUCK, after_ns=writing_ns)
        away_ns += script.dice.short_ns
    else:
        script.pile_up(script.backlog_ns(), until=STRUCK)
    _stall(script, opening, 2 * away_ns, name=STRIKE)  # TCP may stay silent for as long again
    script.add("partition", opening.subject, away_ns, on=STRUCK, params=ISOLATE)
    script.pile_up(writing_ns, on=STRUCK)


def _stall(script: Script, opening: Opening, isolated_ns: int, *, at_ns: int = 0, name: str = STIMULUS) -> None:
    """Hold the snapshot until the isolation is over, and the peers have had time to connect again and send theirs."""
    length_ns = isolated_ns + opening.grace_ns + script.dice.failover_ns
    # At the sync, the old state is already in its file. After the first step, it has yet to be written.
    steps = dict.fromkeys((_first_sync(script.scene), snapshot_steps(script.scene)[0]), NORMAL)
    trigger = f"agent {opening.subject} {script.scene.take_turns('stalled step', steps)}"
    script.add(STALL, TRIGGER_NODE, length_ns, on=trigger, at_ns=at_ns, name=name)


def _first_sync(scene: Scene) -> str:
    """The first sync of a node's own snapshot, or "" if none is known."""
    return next((site for site in snapshot_steps(scene) if site.startswith(f"{FILE}sync ")), "")
