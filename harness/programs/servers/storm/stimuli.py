"""Events that make a system do rare work, such as cutting off the leader to cause an election.

Such an event is a *stimulus*. Each returns an ``Opening``: the node that it acts on, and when the episode's main fault
(the *strike*) may follow. Times count from the start of the stimulus, so a fault with a negative ``at_ns`` prepares it.

Durations are random, from ranges such as ``FLASH`` < ``BRIEF`` < ``SHORT`` < ``MEDIUM`` < ``LONG``. ``tuning.py`` has
those and the probabilities.
"""

from functools import partial
from typing import Any

from harness.programs.servers.storm.compaction import changes_own_files, compacting_action
from harness.programs.servers.storm.effects import transfer_announcements
from harness.programs.servers.storm.episode import STRUCK, TRIGGER_NODE, WHOLE_EPISODE, Opening
from harness.programs.servers.storm.ladders import PERIODIC_WORK, STATE_TRANSFER
from harness.programs.servers.storm.member_changes import change_members
from harness.programs.servers.storm.parameters import Parameters
from harness.programs.servers.storm.scenario import COMPLETE, INTRICATE, Scenario, Stimulus, scenario
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import ISOLATE, Script, group
from nemesis.draws import between, sample
from nemesis.search_memory import tuning
from nemesis.search_memory.kinds import ACTION, CRASHES, OUTAGES, WITHHOLD
from nemesis.search_memory.memory import ELECTION, JOIN, NODE_RESTART, QUIET, STEADY, SURGE, TRANSFER
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import (
    ANY_LENGTH,
    BEYOND_FAILOVER,
    BRIEF,
    EVENLY,
    FLASH,
    LONG,
    LOW_COST,
    MEDIUM,
    PAIR,
    RARELY,
    SHORT,
    SHORT_HEAD_START,
    SMALLEST_CLUSTER,
    SOMETIMES,
    USUALLY,
)
from nemesis.targets.aliases import LEADER
from nemesis.triggers import FAILOVER, ordinal

_WAITING = (Trait.FAULTLESS, Trait.PERIODIC)
_CATCH_UP_HOPS = 8
"""The message delays in which a node connects, shows how far it has got, and receives a snapshot and the log."""


@scenario(STEADY, favoured=True, traits=(Trait.FAULTLESS,))
def steady_load(script: Script) -> Opening:
    length_ns = min(script.dice.short_ns, tuning.ASSUMED_FAILOVER_NS)
    if script.scene.traits.isdisjoint((Trait.UNSTRUCK, Trait.STALL)):  # a stall brings its own load
        script.light_writes(LEADER, length_ns, until=STRUCK)
    return Opening(window_ns=length_ns, grace_ns=length_ns)


@scenario(QUIET, traits=_WAITING, suits=(Trait.NO_SURGES,))
def quiet_period(script: Script) -> Opening:
    """Inject nothing, for long enough that work triggered by a timer or a request count can run."""
    length_ns = script.dice.time_between(*tuning.QUIET_NS)
    return Opening(window_ns=length_ns, grace_ns=length_ns)


@scenario(
    SURGE,
    favoured=True,
    needs=("surge",),
    traits=(Trait.FILLS_LOG, *_WAITING),
    unless=(Trait.APPLICATION,),
    ladder=PERIODIC_WORK,
)
def surge(script: Script) -> Opening:
    """Writes pile up until the nodes compact, rotate or flush their files, or until the strike."""
    if Trait.UNSTRUCK in script.scene.traits:
        attempt = PERIODIC_WORK.attempt(script.scene.knowledge, script.dice, tuning.FULL_SURGE_NS)
        script.pile_up(attempt.length_ns, until=STRUCK)
        return script.opening(attempt=attempt)
    if Trait.AT_REST in script.scene.traits:
        script.surge(LEADER, script.full_surge_ns(), until=STRUCK, params=tuning.ONE_WRITER)
    else:
        script.pile_up(min(2 * script.backlog_ns(), script.full_surge_ns()), until=STRUCK)
    return script.opening()


@scenario(
    ELECTION,
    favoured=True,
    needs=OUTAGES,
    min_nodes=PAIR,
    traits=(Trait.DEPOSES,),
    unless=(Trait.NO_FAILOVER,),
    cost=LOW_COST,
)
def election(script: Script) -> Opening:
    """Make the leader unavailable until another node has taken over. It may return with writes that no other has."""
    scene, dice = script.scene, script.dice
    window_ns = dice.patience_ns // 2
    if Trait.LAGGING in scene.traits or dice.chance(RARELY):  # the old leader returns in time to vote
        kind = scene.crash_kind()
        script.take_away(LEADER, BRIEF if kind else dice.failover_ns, kind)
        return Opening(subject=LEADER, window_ns=window_ns, grace_ns=window_ns)
    kind = _deposing_kind(scene)
    paused = kind == "pause"
    linger_ns = dice.time(MEDIUM)
    script.depose(LEADER, linger_ns, kind)
    if paused and dice.chance(USUALLY):  # it resumes with stale timers and requests, and hears of its successor later
        linger_ns += dice.time(SHORT)
        script.depose(LEADER, linger_ns, "partition", shape=ISOLATE)
    if not paused and dice.chance(SOMETIMES):
        script.add_uncommitted(LEADER, early=kind != "partition" or dice.chance(SOMETIMES))
    elif dice.chance(USUALLY):  # every node has requests in flight, and only the leader knows the last commits
        script.probe_all(dice.moment_ns, at_ns=-dice.moment_ns)
        if paused or dice.chance(SOMETIMES):
            script.delay_replies(LEADER)
    _probe_after_election(script, linger_ns)
    return script.opening(subject=LEADER, window_ns=window_ns)


def _deposing_kind(scene: Scene) -> str | None:
    """Without a strike, an election tests the deposed leader itself, which must therefore keep its memory."""
    gentle = [kind for kind in OUTAGES if kind not in CRASHES and scene.has(kind)]
    if gentle and Trait.UNSTRUCK in scene.traits:
        return scene.choose("outage", gentle)
    return scene.prefer("pause", SOMETIMES, *OUTAGES)


def _probe_after_election(script: Script, linger_ns: int) -> None:
    event = script.scene.election()
    if event:
        script.probe_all(linger_ns + script.dice.moment_ns, on=event)


@scenario(
    "leader churn",
    favoured=True,
    needs=OUTAGES,
    min_nodes=PAIR,
    traits=(Trait.DEPOSES, *INTRICATE),
    unless=(Trait.SHRUNK, Trait.NO_FAILOVER),
    model="raft_kv commit-past-new-entries",
)
def leader_churn(script: Script) -> Opening:
    """Cut off each new leader within its first few round trips, and let its predecessor return. Logs diverge over
    several terms. The voters may restart in each term, and each leader may get the same operator action."""
    scene, dice = script.scene, script.dice
    opening = script.opening(subject=LEADER, window_ns=dice.patience_ns)
    leaders = between(dice.draw, *tuning.SUCCESSIVE_LEADERS)
    event = scene.election()
    if event is None:
        for number, node in enumerate(script.cluster.members[:leaders]):
            script.take_away(node, BEYOND_FAILOVER, at_ns=number * dice.failover_ns)
        return opening
    kind = scene.prefer("partition", USUALLY)
    hop_ns = script.fix_message_delay()
    script.take_away(LEADER, script.election_limit_ns(), kind, until=event)
    if dice.chance(USUALLY):
        script.add_uncommitted(LEADER, early=dice.chance(SOMETIMES))
    triggers = [f"{ordinal(number + 1)} {event}" for number in range(leaders)]
    voters_restart = dice.chance(EVENLY)
    at_once = dice.chance(USUALLY)
    for trigger in triggers:
        after_ns = 0 if at_once else int(hop_ns * dice.uniform(*tuning.PROTOCOL_HOPS))
        _cut_off_new_leader(script, kind, event, on=trigger, after_ns=after_ns)
        script.light_writes(TRIGGER_NODE, dice.moment_ns, on=trigger)  # so that each term leaves entries
        if voters_restart:
            script.crash("others", FLASH, on=trigger, after_ns=after_ns)
        at_once = dice.chance(RARELY if at_once else EVENLY)
    if dice.chance(SOMETIMES) and (name := scene.choose_extra_action("action at each leader")):
        script.act(name)
        for trigger in triggers:
            script.act(name, on=trigger)
    return opening


def _cut_off_new_leader(script: Script, kind: str | None, event: str, **when: Any) -> None:
    """Take the new leader away until the next election. It may keep a minority of allies, which then share its log."""
    dice, cluster = script.dice, script.cluster
    limit_ns = script.election_limit_ns()
    allies = script.former_members()
    if dice.chance(EVENLY):
        allies = allies + sample(dice.draw, cluster.members, len(cluster.up_to_date) - 1)
    if allies and kind and event != FAILOVER:
        script.take_away(f"others:{group(allies)}", limit_ns, kind, ISOLATE, until=event, **when)
    else:
        script.take_away(TRIGGER_NODE, limit_ns, kind, until=event, **when)


@scenario("split", needs=("partition",), min_nodes=PAIR, traits=INTRICATE)
def split(script: Script) -> Opening:
    """The network has a partition of any shape, for long enough that each side may choose a leader."""
    dice, cluster = script.dice, script.cluster
    elected_ns = dice.time(BEYOND_FAILOVER)
    probe_ns = dice.time(SHORT)
    side = sample(dice.draw, cluster.members, len(cluster.minority)) + script.former_members()
    shape = ISOLATE if len(side) > 1 and dice.chance(EVENLY) else None
    script.add("partition", group(side), elected_ns + probe_ns, params=shape)
    script.probe_all(probe_ns, at_ns=elected_ns)
    return script.opening(window_ns=elected_ns + probe_ns)


@scenario(NODE_RESTART, needs=CRASHES, cost=LOW_COST)
def restart(script: Script) -> Opening:
    """One node recovers from its disk."""
    node = script.dice.pick((LEADER, script.cluster.follower))
    down_ns = script.dice.downtime()
    script.crash(node, down_ns)
    script.writes_in_flight()
    grace_ns = script.opening().grace_ns + script.scene.knowledge.restart_ns
    return script.opening(subject=node, strike_ns=down_ns, grace_ns=grace_ns)


@scenario(
    "early power cut",
    favoured=True,
    needs=("power",),
    traits=COMPLETE,
    requires=Trait.JUST_BOOTED,
    cost=LOW_COST,
    model="Redis 10737",
)
def early_power_cut(script: Script) -> Opening:
    """All nodes lose power before later work has happened to sync the files and folders of their first start."""
    script.light_writes(LEADER, script.dice.moment_ns, at_ns=-script.dice.moment_ns)
    script.add("power", group(script.cluster.members), FLASH, params={"unsynced": "lost"})
    return script.opening(grace_ns=0)


@scenario("catch-up", needs=OUTAGES, min_nodes=PAIR, traits=(Trait.MINORITY_DOWN, Trait.RETRIED))
def catch_up(script: Script) -> Opening:
    """A follower returns after it has fallen behind, usually by so little that the leader's log can repair it."""
    dice, node = script.dice, script.cluster.follower
    missed_ns = max(dice.time(LONG), dice.time(ANY_LENGTH))
    away_ns = missed_ns + _without_quorum_ns(script)
    script.take_away(node, away_ns)
    if dice.chance(SOMETIMES):
        script.pile_up(min(missed_ns, dice.within(script.backlog_ns())))
    else:
        script.light_writes(LEADER, min(missed_ns, dice.short_ns))
    _probe_on_return(script, node, away_ns)
    return script.opening(subject=node, strike_ns=away_ns, grace_ns=_rejoin_ns(script))


@scenario(
    TRANSFER,
    favoured=True,
    needs=OUTAGES,
    min_nodes=SMALLEST_CLUSTER,
    traits=(Trait.MINORITY_DOWN, Trait.RETRIED, Trait.REBUILDS_STATE),
    unless=(Trait.UNREPLICATED,),
    after=(SURGE, NODE_RESTART),
    ladder=STATE_TRANSFER,
)
def state_transfer(script: Script) -> Opening:
    """A follower misses so many writes that it needs a snapshot. It is down meanwhile, or only disconnected."""
    scene, dice, node = script.scene, script.dice, script.cluster.follower
    # One snapshot is enough if the leader keeps no entries behind it, and a backlog contains two.
    guess_ns = script.backlog_ns() // 2
    attempt = STATE_TRANSFER.attempt(scene.knowledge, dice, guess_ns, must_work=Trait.SWEPT in scene.traits)
    restarts_peers = _restarts_peers(scene)
    if restarts_peers:
        attempt = attempt._replace(length_ns=script.backlog_ns())
    away_ns = attempt.length_ns + _without_quorum_ns(script)
    compaction = compacting_action(scene)
    if compaction:  # then the writes need only outnumber the entries that the leader keeps
        script.act(compaction, LEADER, at_ns=attempt.length_ns)
        away_ns += dice.short_ns
    if restarts_peers:
        script.add("kill", group(script.cluster.peers_of(node)), FLASH, at_ns=away_ns)
        away_ns += scene.knowledge.restart_ns + dice.failover_ns
    grace_ns = _rejoin_ns(script)
    if _stays_up(scene, attempt.length_ns):
        misses_all = scene.has(WITHHOLD)
        _disconnect(script, node, away_ns)
        grace_ns += _slow_return(script, node, away_ns)
    else:
        misses_all = True
        kind = scene.crash_kind()
        if Trait.SWEPT in scene.traits:  # after a power cut, the leader may notice the return too late for the test
            kind = scene.kind("kill") or kind
        script.take_away(node, away_ns, kind)
    script.pile_up(attempt.length_ns)
    change = change_members(script, node)
    _probe_on_return(script, node, away_ns)
    # A node that fails to join gets no snapshot either, which says nothing about the length.
    shows_length = misses_all and not restarts_peers and change not in ("join", "rejoin")
    counted = attempt if shows_length and scene.has("surge") else None
    return script.opening(subject=node, strike_ns=away_ns, grace_ns=grace_ns, attempt=counted)


def _restarts_peers(scene: Scene) -> bool:
    """A leader may keep thousands of entries behind its snapshot, but only in its memory. A restart drops those."""
    is_out_of_reach = STATE_TRANSFER.sufficient_ns(scene.knowledge) is None
    return Trait.SWEPT in scene.traits and is_out_of_reach and scene.has("kill")


def _stays_up(scene: Scene, length_ns: int) -> bool:
    if Trait.STAYS_UP in scene.traits:
        return True
    if Trait.SWEPT in scene.traits or not scene.has("partition"):
        return False
    if Trait.UNSTRUCK not in scene.traits:
        return not scene.dice.chance(USUALLY)
    # A campaign can afford few long attempts, so they must test the open streams too.
    return Trait.WATCHED in scene.traits and scene.has(WITHHOLD) and length_ns >= tuning.LONG_SURGE_NS


def _disconnect(script: Script, node: str, away_ns: int) -> None:
    """Isolate a node. Its peers first lose their connections to it, which could otherwise hold all that it misses."""
    window_ns = script.dice.moment_ns
    params: Parameters = {"window_ns": window_ns, "senders": "reset"}
    script.add(WITHHOLD, node, window_ns + away_ns, at_ns=-window_ns, params=params)
    script.light_writes(LEADER, window_ns, at_ns=-window_ns)  # idle connections are not affected
    script.take_away(node, away_ns, "partition", ISOLATE)


def _slow_return(script: Script, node: str, away_ns: int) -> int:
    """Delay the messages to a returning node, so that its snapshot is old when it arrives, and is all that the node
    has for a while. Returns how long that usually lasts."""
    knowledge = script.scene.knowledge
    lag_ns = script.dice.time(SHORT_HEAD_START)  # after a longer round trip, it would keep starting elections
    length_ns = script.dice.failover_ns + _CATCH_UP_HOPS * lag_ns
    receiving = [line for way in (TRANSFER, JOIN) for line in transfer_announcements(knowledge, way)[1]]
    if receiving:  # it may take long to notice that its connections are dead
        end: dict[str, Any] = {"until": f"agent {node} {receiving[0]}", "linger_ns": _CATCH_UP_HOPS * lag_ns // 2}
        script.delay(node, 2 * length_ns, by=lag_ns, at_ns=away_ns, **end)
    else:
        script.delay(node, length_ns, by=lag_ns, at_ns=away_ns)
    return length_ns


def _probe_on_return(script: Script, node: str, away_ns: int) -> None:
    """A node that is catching up may answer from its old state, or from one that is half installed."""
    if script.dice.chance(SOMETIMES):
        script.probe_stale(node, script.dice.short_ns + script.scene.knowledge.restart_ns, at_ns=away_ns)


def _rejoin_ns(script: Script) -> int:
    """How long a follower may take to begin catching up. If the quorum was lost meanwhile, an election comes first."""
    election_ns = script.dice.patience_ns if Trait.LAGGING in script.scene.traits else 0
    if Trait.UNSTRUCK not in script.scene.traits:  # its return may cause one too, and a strike must outlast that
        election_ns = max(election_ns, script.dice.failover_ns)
    return election_ns + script.dice.short_ns + script.scene.knowledge.recovery_ns


def _without_quorum_ns(script: Script) -> int:
    """A lagging minority leaves this long before the follower returns, so the next quorum needs that stale follower."""
    return script.dice.failover_ns if Trait.LAGGING in script.scene.traits else 0


def operator_action(name: str, node: str, script: Script) -> Opening:
    """Run an operator action, mostly under a burst of requests, which shows whether it breaks consistency.

    Before a crash the clients are often kept away instead, because later writes can repair what the crash leaves.
    """
    scene = script.scene
    dice = script.dice
    node = node or _subject_of_action(scene, name)
    script.act(name, node)
    # The system may go on working long after the request, but a crash can wait for the log event of its end.
    is_crashed = Trait.CRASH in scene.traits
    grace_ns = dice.patience_ns if is_crashed and name in scene.offer.log_events else dice.short_ns
    if is_crashed and dice.chance(USUALLY):
        script.add("client_partition", "all", WHOLE_EPISODE, at_ns=dice.moment_ns, until=STRUCK)
    else:
        lead_ns = 0 if dice.chance(RARELY) else dice.time(SHORT)
        script.probe("all", lead_ns + dice.time(MEDIUM), tuning.BURST_REQUESTS, at_ns=-lead_ns)
    return Opening(subject=node, window_ns=dice.moment_ns // 2, grace_ns=grace_ns)


def _subject_of_action(scene: Scene, action: str) -> str:
    """Often a node that is away, such as one to be removed, unless the action needs that node itself to work."""
    cluster = scene.cluster
    nodes = [LEADER, cluster.follower]
    last = cluster.members[-1]
    if Trait.LAGGING not in scene.traits:
        return scene.choose("subject", [*nodes, last])
    if not changes_own_files(scene, action):
        nodes.append(last)
    return scene.choose("subject beside a lagging minority", nodes, favoured=[last])


def action_stimulus(name: str, node: str = "", is_undo: bool = False) -> Stimulus:
    traits = (Trait.OPERATOR, Trait.OFTEN_IDLE) if is_undo else (Trait.OPERATOR,)
    build = partial(operator_action, name, node)
    return Scenario(build, name=f"{ACTION} {name}", traits=traits, cost=LOW_COST)
