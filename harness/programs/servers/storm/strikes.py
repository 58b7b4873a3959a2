"""The ways to aim an episode's main fault, such as a power cut for whichever node first syncs its vote in an election.

That fault is the *strike*, the sync is its *site*, and the election is the *stimulus*. The *subject* is the node that
the stimulus acts on, here the old leader. ``TRIGGER_NODE`` is the one that reaches the site, and ``others`` are its
peers.

Each strike gets an ``Aim``, adds faults to the script, and returns a ``Hit``, which tells the follow-up what to wait
for. ``parts.py`` defines the traits, and ``tuning.py`` the ranges of durations.
"""

from collections.abc import Callable, Sequence
from typing import Any

from harness.programs.servers.storm import aiming
from harness.programs.servers.storm.episode import BACKGROUND, STRUCK, TRIGGER_NODE, Aim, Hit
from harness.programs.servers.storm.old_messages import after_an_election, overtaken
from harness.programs.servers.storm.parameters import Parameters
from harness.programs.servers.storm.races import race
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import DEAF, ISOLATE, Script
from harness.programs.servers.storm.stalls import stall_at_lines
from nemesis.faults import KINDS, KINDS_ON_PROCESS
from nemesis.search_memory import tuning
from nemesis.search_memory.kinds import ACTION, CRASHES, DESTRUCTIVE, ERRORS, INTERLEAVE, OUTAGES, STALL, WITHHOLD
from nemesis.search_memory.memory import SUBJECT
from nemesis.search_memory.parts import Part, Trait, class_of
from nemesis.search_memory.tuning import (
    ANY_LENGTH,
    BEYOND_FAILOVER,
    BRIEF,
    EVENLY,
    FLASH,
    LEASE,
    MEDIUM,
    PAIR,
    RARELY,
    SHORT,
    SMALLEST_CLUSTER,
    SOMETIMES,
    USUALLY,
    WITHIN_FAILOVER,
)
from nemesis.targets.aliases import LEADER
from nemesis.triggers import FAULT, event_of
from nemesis.triggers.disk_risks import SYNC_UNORDERED, risk_of
from nemesis.triggers.sites import CODE, FILE

Strike = Part[Callable[[Script, Aim], Hit]]

_HERE = "here"
_OTHER_TARGETS = {
    Trait.CRASH: (LEADER, "all", "others"),
    Trait.OUTAGE: (LEADER, "others"),
    Trait.ERROR: ("all",),
    Trait.OLD_MESSAGES: (LEADER,),
    Trait.DISTURBANCE: (LEADER, "all"),
}
"""The targets besides the node that reaches the site."""


def at_any_site(script: Script, aim: Aim) -> Hit:
    """Strike at a site that the stimulus is known to reach, or now and then at a random time."""
    scene, dice = script.scene, script.dice
    if aim.kind == STALL and Trait.RESTARTS in scene.traits:
        hit = stall_at_lines(script, aim.opening)
        if hit.nodes:
            return hit
    with_background = scene.knowledge.sites_in(aim.context) and dice.chance(SOMETIMES)
    context = aim.context if with_background else scene.stimulus
    triggers = [] if dice.chance(RARELY) else aiming.triggers(scene, aim.kind, context, aim.opening.subject)
    hit = strike_at(script, aim, triggers)
    if class_of(aim.kind) not in (Trait.CRASH, Trait.OUTAGE) and dice.chance(USUALLY):
        script.probe_all(on=STRUCK)  # the node stays in service, and may answer wrongly
    return hit


def strike_at(script: Script, aim: Aim, triggers: Sequence[str]) -> Hit:
    """Add a fault for each of these alternative triggers. Without any, add one at a random time in the opening."""
    scene = script.scene
    dice = script.dice
    kind = aim.kind
    if not triggers and kind == STALL and scene.offer.moments:  # a stall needs a trigger to identify the thread
        triggers = [dice.pick(scene.offer.moments)]
    target, process = _process(scene, kind, _target(scene, aim, triggers))
    length_ns = _length_ns(scene, kind, brief=Trait.FOLLOWED in scene.traits)
    at_ns = aim.opening.strike_ns
    if not triggers:
        at_ns += dice.within(dice.within(aim.opening.window_ns))  # most happens early
        script.add(kind, target, length_ns, at_ns=at_ns, process=process, params=_parameters(scene, kind, site=""))
    for trigger in triggers:
        site = event_of(trigger)
        when: dict[str, Any] = {"on": trigger, "at_ns": at_ns, "after_ns": _delay_ns(scene, kind, site)}
        script.add(kind, target, length_ns, process=process, params=_parameters(scene, kind, site), **when)
    event = FAULT + script.name
    if kind in ERRORS:
        script.writes_during_error(length_ns, on=event)
    return Hit(kind, event)


def _target(scene: Scene, aim: Aim, triggers: Sequence[str]) -> str:
    """The node at the site, or now and then another target, whose fault that node then has to cope with."""
    subject = aim.opening.subject
    here = TRIGGER_NODE
    if not triggers:
        here = subject if subject and scene.dice.chance(EVENLY) else scene.node()
    followed = Trait.FOLLOWED in scene.traits
    at_new_leader = any(event_of(trigger) in scene.election_events() for trigger in triggers)
    must_hit_here = aim.kind == STALL or Trait.PRECISE in scene.traits or (at_new_leader and followed)
    if must_hit_here or not scene.cluster.followers:
        return here
    targets = [_HERE, *_OTHER_TARGETS[class_of(aim.kind)]]
    if followed or aim.kind in DESTRUCTIVE:
        targets = [target for target in targets if target not in ("all", "others")]
    if subject not in ("", LEADER):  # the site may be a peer's, such as the sender's of a snapshot
        targets.append(subject)
    target = scene.choose(f"target of {class_of(aim.kind)}", targets, favoured=[_HERE])
    if target == "others" and not triggers:
        return "majority"
    return here if target == _HERE else target


def _process(scene: Scene, kind: str, target: str) -> tuple[str, str]:
    """Sometimes narrow the strike to one of a node's processes. Returns the target and the process."""
    processes = scene.offer.processes
    if not processes or kind not in KINDS_ON_PROCESS or scene.dice.chance(SOMETIMES):
        return target, ""
    node, process = scene.dice.pick(processes)
    on_every_node = sum(name == process for _, name in processes) == len(scene.cluster.nodes)
    return target if on_every_node else f"agent:{node}", process


def _delay_ns(scene: Scene, kind: str, site: str) -> int:
    """The time from the site to the fault."""
    if risk_of(site) == SYNC_UNORDERED:  # that risk ends with the sync
        return 0
    is_exact = Trait.PRECISE in scene.traits and not risk_of(site)  # a risk does harm once others have acted on it
    return 0 if is_exact or kind in (STALL, *ERRORS) else scene.dice.instant()


def _parameters(scene: Scene, kind: str, site: str) -> Parameters:
    if kind == "partition" and (Trait.FOLLOWED in scene.traits or scene.dice.chance(USUALLY)):
        return {"shape": "one_way"} if scene.dice.chance(SOMETIMES) else ISOLATE
    if kind == ACTION:
        actions = scene.extra_actions() or scene.actions()  # the user may have asked for this kind
        return {"name": scene.choose("striking action", actions, cost=scene.knowledge.action_cost)}
    if kind == "power" and risk_of(site) == SYNC_UNORDERED:
        return {"unsynced": scene.dice.pick(scene.offer.reordering_modes or ("torn",))}
    if kind == "power" and risk_of(site):
        return {"unsynced": "lost"}
    if kind == "power" and site.startswith(f"{FILE}write "):  # tearing needs a recent write
        modes = ["lost", "torn"]
        if "scattered" in scene.offer.reordering_modes:  # even the sectors of one write may be reordered
            modes.append("scattered")
        return {"unsynced": scene.knowledge.choose(f"unsynced at {site}", modes, scene.dice.draw)}
    return {}


def _length_ns(scene: Scene, kind: str, *, brief: bool) -> int:
    """How long the fault lasts. ``brief``: a follow-up needs the node back soon."""
    dice = scene.dice
    if kind in CRASHES and brief:
        lagging_return_first = Trait.LAGGING in scene.traits and dice.chance(EVENLY)  # and so are first to campaign
        return dice.time(WITHIN_FAILOVER if lagging_return_first else FLASH)
    if kind in CRASHES:
        return dice.downtime()
    if kind in (*ERRORS, ACTION, "surge"):
        return dice.time(MEDIUM)
    if KINDS[kind].device == "clients":
        return dice.time(LEASE)
    return dice.time(SHORT if brief and kind in OUTAGES else ANY_LENGTH)


def at_rest(script: Script, aim: Aim) -> Hit:
    """Stop the clients when the leader begins its periodic work, and strike once the followers have done theirs.

    The nodes then have a new snapshot or file, and nothing after it. The next write would end that state.
    """
    scene, dice = script.scene, script.dice
    work = scene.knowledge.periodic_work()
    if work is None:
        return at_any_site(script, aim)
    site, _ = work
    trigger = f"agent {LEADER} {site}"
    rest_ns = dice.time(MEDIUM)
    script.add("client_partition", "all", rest_ns + dice.failover_ns, on=trigger, name=BACKGROUND)
    target = dice.pick((LEADER, script.cluster.follower))
    length_ns = _length_ns(scene, aim.kind, brief=Trait.FOLLOWED in scene.traits)
    script.take_away(target, length_ns, aim.kind, ISOLATE, on=trigger, after_ns=rest_ns)
    return Hit(aim.kind)


def at_first_sign(script: Script, aim: Aim) -> Hit:
    """Strike when the stimulus first shows in any node's log, or a few messages later, so that it cannot finish.

    A partition may also let the node's requests through, and lose only the replies.
    """
    scene, dice = script.scene, script.dice
    sites = aiming.telltale_sites(scene)
    if not sites:
        return strike_at(script, aim, triggers=())
    involved = (LEADER, aim.opening.subject or LEADER)
    target = scene.choose("interrupted", (*involved, TRIGGER_NODE), favoured=involved)
    brief = Trait.FOLLOWED in scene.traits and aim.kind in CRASHES  # a brief partition would only delay the work
    length_ns = _length_ns(scene, aim.kind, brief=brief)
    when: dict[str, Any] = {"at_ns": aim.opening.strike_ns}
    ways = ["now"]
    if scene.has("delay"):
        ways.append("later")
    if aim.kind == "partition":
        ways.append("replies")
    way = scene.choose("interruption", ways)
    if way == "later":
        when["after_ns"] = int(script.fix_message_delay() * dice.uniform(*tuning.REQUEST_HOPS))
    if way != "now" and not brief:
        length_ns = dice.time(BEYOND_FAILOVER) + dice.moment_ns
    for site in sites:
        script.take_away(target, length_ns, aim.kind, DEAF if way == "replies" else ISOLATE, on=site, **when)
    return Hit(aim.kind)


def at_each_step(script: Script, aim: Aim) -> Hit:
    """Strike the subject at several steps of its recovery: its own, and those that other nodes take for it. Recovery
    is retried after each strike and gets further each time, so one expensive episode tests several steps."""
    scene, subject = script.scene, aim.opening.subject
    own, peers = _recovery_steps(scene, aim)
    length = BRIEF if aim.kind in CRASHES else ANY_LENGTH
    for triggers in (own, peers):
        # Cheaper episodes test the steps of every start.
        special = [trigger for trigger in triggers if not scene.knowledge.is_reached_at_start(event_of(trigger))]
        for _ in range(min(tuning.INTERRUPTED_STEPS, len(triggers))):
            trigger = scene.choose("interrupted step", triggers, special, cost=triggers.__getitem__)
            del triggers[trigger]
            script.take_away(subject, length, aim.kind, on=trigger, at_ns=aim.opening.strike_ns)
    return Hit(aim.kind, repeats=True)


def _recovery_steps(scene: Scene, aim: Aim) -> tuple[dict[str, float], dict[str, float]]:
    """Trigger -> its cost, which is higher if it is rarely reached: for the subject's own steps and for those of its peers."""
    subject = aim.opening.subject
    knowledge = scene.knowledge
    usual = knowledge.usual_sites()
    own: dict[str, float] = {}
    peers: dict[str, float] = {}
    for site, roles in knowledge.sites_in(scene.stimulus).items():
        if site.startswith(CODE) or not aiming.suits(aim.kind, site):
            continue
        cost = 1 / knowledge.reach(scene.stimulus, site)
        if SUBJECT in roles:
            own[f"agent {subject} {site}"] = cost
        elif site not in usual:
            peers[site] = cost
    return own, peers


_INTERRUPTING = (Trait.PRECISE, Trait.INTERRUPTS)
AFTER_AN_ELECTION = "messages after an election"
STRIKES: dict[str, Strike] = {
    "": Part(
        lambda script, aim: Hit(),
        traits=(Trait.UNSTRUCK,),
        suits=(Trait.INTRICATE, Trait.OPERATOR, Trait.DEPOSES),
        unless=(Trait.FAULTLESS,),
    ),
    "at a site": Part(at_any_site, favoured=True),
    "races": Part(
        race,
        needs=(INTERLEAVE,),
        traits=(Trait.UNSTRUCK, Trait.RACES),
        suits=(Trait.FAULTLESS, Trait.OPERATOR),
        requires=Trait.THREADS,
    ),
    "at rest": Part(
        at_rest,
        favoured=True,
        needs=("partition", *CRASHES),
        traits=(Trait.PRECISE, Trait.DURABILITY, Trait.AT_REST),
        requires=Trait.FILLS_LOG,
    ),
    "overtaken messages": Part(
        overtaken,
        needs=(WITHHOLD,),
        min_nodes=PAIR,
        traits=(Trait.PRECISE,),
        suits=(Trait.RETRIED, Trait.FAULTLESS),
        unless=(Trait.INTRICATE, Trait.PERIODIC),
    ),
    AFTER_AN_ELECTION: Part(
        after_an_election,
        favoured=True,
        needs=(WITHHOLD,),
        min_nodes=SMALLEST_CLUSTER,
        traits=(Trait.PRECISE, Trait.INTRICATE, Trait.MINORITY_DOWN),
        unless=(Trait.PERIODIC,),
        requires=Trait.FAULTLESS,
    ),
    "cut off at the first sign": Part(
        at_first_sign,
        favoured=True,
        needs=("partition",),
        min_nodes=PAIR,
        traits=_INTERRUPTING,
        requires=Trait.OPERATOR,
    ),
    "stopped at the first sign": Part(
        at_first_sign,
        needs=("pause", *CRASHES),
        min_nodes=PAIR,
        traits=_INTERRUPTING,
        requires=Trait.OPERATOR,
    ),
    "at each step": Part(
        at_each_step,
        favoured=True,
        needs=("partition", *CRASHES),
        min_nodes=PAIR,
        traits=(Trait.REPEATED, *_INTERRUPTING),
        requires=Trait.RETRIED,
    ),
}
"""A strike that ``needs`` certain fault kinds uses one of them."""
