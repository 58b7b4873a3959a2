"""Fault scenarios. Each aims at a situation in which replicated systems tend to go wrong; none knows a protocol.

A scenario leaves out the faults whose kinds the run does not have. To add one, write a function and list it in ``SCENARIOS``.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import msgspec

from nemesis.aliases import FOLLOWERS, LEADER
from nemesis.draws import between
from nemesis.faults import KINDS
from nemesis.faults.fault import LONGEST_NS
from nemesis.plan import MILLISECOND
from nemesis.storm.parameters import Parameters
from nemesis.storm.scene import CRASHES, LONGEST_SURGE_NS, OUTAGES, Scene
from nemesis.triggers import SAID, ordinal

SLOWING = ("delay", "slow_sync", "stutter", "throttle", "hold", "starve")


def isolated_leader(scene: Scene) -> None:
    """The leader is away until the others have moved on. It may crash there, with writes that nobody else has."""
    scene.depose(scene.span(0.2, 2))
    if scene.chance(0.3):
        scene.crash(LEADER, at_ns=scene.span(0.2, 1.5))


def paused_leader(scene: Scene) -> None:
    """The leader sleeps through an election and wakes up still cut off, with requests waiting and its timers stale."""
    asleep_ns = scene.span(0.3, 1.5)
    scene.depose(asleep_ns, "pause")
    scene.depose(asleep_ns + scene.span(0.3, 1), "partition")
    if scene.chance(0.5):
        scene.add("clock_jump", LEADER, scene.span(3, 5))


def late_replies(scene: Scene) -> None:
    """The leader sleeps through an election in the middle of a round trip. It wakes to new requests, while what its followers
    sent before the election is still arriving: half of them are late, and the others have long been later."""
    hop_ns, linger_ns = min(scene.span(0.08, 0.15), 100 * MILLISECOND), scene.span(0.1, 0.3)
    late_ns, lead_ns = scene.span(1, 1.3) + linger_ns, scene.span(0.6, 1.3)
    scene.add("delay", LEADER, lead_ns, params={"delay_ns": hop_ns, "jitter_ns": 0, "way": "out"})
    scene.depose(linger_ns, "pause", at_ns=lead_ns)
    for place, follower in enumerate(scene.followers):
        extra_ns = lead_ns if place % 2 else 0
        delay_ns, at_ns = min(late_ns + extra_ns, LONGEST_NS), lead_ns - extra_ns
        scene.link("delay", follower, LEADER, late_ns + extra_ns + scene.unit_ns, at_ns, delay_ns=delay_ns, jitter_ns=0)


def flapping_leaders(scene: Scene) -> None:
    """Each new leader is cut short within its first few round trips, and its predecessor returns. Logs diverge over several
    terms."""
    election = scene.election()
    if election is None:
        for number in range(between(scene.draw, 2, 4)):
            scene.take_away(scene.nodes[number % len(scene.nodes)], scene.span(1, 2), at_ns=number * scene.unit_ns)
        return
    kind = "partition" if scene.chance(0.7) and "partition" in scene.kinds else None
    leaders, bound_ns = between(scene.draw, 3, 5), 5 * scene.unit_ns
    hop_ns = min(scene.span(0.01, 0.04), 20 * MILLISECOND) if "delay" in scene.kinds and scene.chance(0.75) else 0
    if hop_ns:  # a known latency lets the cuts fall between the steps of the protocol
        scene.slow_all("delay", 2 * leaders * scene.unit_ns, delay_ns=hop_ns, jitter_ns=0, way="in")
    scene.take_away(LEADER, bound_ns, kind, until=election)
    if scene.chance(0.7):
        scene.surge(LEADER, scene.unit_ns // 2)  # leaves it with a long tail that nobody else has
    silent = scene.chance(0.7)
    for number in range(1, leaders):
        after_ns = 0 if silent else int(8 * hop_ns * scene.draw()) or scene.instant()
        when: dict[str, Any] = {
            "on": f"{ordinal(number)} {election}",
            "after_ns": after_ns,
            "at_ns": 2 * number * scene.unit_ns,
        }
        scene.take_away("it", bound_ns, kind, until=election, **when)
        silent = scene.chance(0.2 if silent else 0.6)


def bare_quorum(scene: Scene) -> None:
    """A minority misses some writes. Of those who acknowledged them, one part crashes and the other goes away just when the
    minority returns."""
    minority = max(1, len(scene.followers) // 2)
    witnesses, away_ns = ",".join(scene.followers[minority:]), scene.span(0.1, 3)
    scene.take_away(",".join(scene.followers[:minority]), away_ns)
    if scene.chance(0.5):
        busy_ns = min(away_ns, scene.unit_ns // 3)
        scene.surge(LEADER, busy_ns, away_ns - busy_ns)
    if witnesses and scene.chance(0.4):
        scene.crash(LEADER, scene.span(0.02, 0.3), at_ns=away_ns)
        scene.take_away(witnesses, scene.span(2.5, 4), at_ns=away_ns)
        return
    if witnesses and scene.chance(0.8):
        scene.crash(witnesses, scene.span(0.02, 1), at_ns=away_ns)
    scene.depose(scene.span(0.1, 1), at_ns=away_ns)


def rival_leaders(scene: Scene) -> None:
    """Two leaders in turn are cut off with writes that nobody else has. The first returns, and is cut off again while it brings
    the others up to date. Then the second returns."""
    election = scene.election()
    if election is None:
        flapping_leaders(scene)
        return
    hop_ns, bound_ns = min(scene.span(0.02, 0.04), 20 * MILLISECOND), 5 * scene.unit_ns
    kind = "partition" if "partition" in scene.kinds else None
    scene.slow_all("delay", 7 * scene.unit_ns, delay_ns=hop_ns, jitter_ns=0, way="in")
    scene.take_away(LEADER, bound_ns, kind, until=election)
    scene.surge(LEADER, scene.unit_ns // 2)
    scene.take_away("it", bound_ns, kind, until=election, on=election)
    after_ns = int(hop_ns * (1 + 6 * scene.draw()))
    scene.take_away("it", bound_ns, kind, until=election, on=f"2nd {election}", after_ns=after_ns, at_ns=bound_ns)


def _minority(scene: Scene) -> tuple[str, list[str]]:
    """The last followers, as many as the others can do without, and the remaining followers."""
    count = max(1, len(scene.followers) // 2)
    return ",".join(scene.followers[-count:]), scene.followers[:-count]


def housekeeping(scene: Scene) -> None:
    """Writes pile up until a node creates or renames a file, as it does to compact or rotate its log. Just then the leader goes
    away and a minority that has missed those writes returns, so the cluster depends on what that node has kept."""
    lagging, witnesses = _minority(scene)
    node = witnesses[0] if scene.chance(0.7) else LEADER
    trigger, bound_ns = scene.rare_moment(node) or scene.moment(node, 100), 5 * scene.unit_ns
    if trigger is None:
        return
    scene.add("surge", LEADER, min(bound_ns, 2 * LONGEST_SURGE_NS), until=trigger)
    scene.take_away(lagging, bound_ns, until=trigger)
    if node == LEADER:
        scene.crash(LEADER, scene.span(0.05, 4), on=trigger)
        return
    if scene.chance(0.7):
        scene.crash(",".join(witnesses), scene.span(0.01, 0.3), on=trigger)
    scene.depose(scene.span(0.1, 1), on=trigger)


def second_crash(scene: Scene) -> None:
    """A follower crashes in the middle of a write. It recovers, acknowledges writes that a minority misses, and crashes again
    when the leader goes away. What a recovery leaves on the disk shows only in the next one."""
    lagging, witnesses = _minority(scene)
    trigger = f"agent {witnesses[0]} appended" if "appended" in scene.offer.moments else None
    kind, down_ns = scene.crash_kind(), scene.span(0.01, 0.2)
    scene.add(kind, witnesses[0], down_ns, on=trigger, params={"unsynced": "torn"} if kind == "power" else None)
    away_ns, swap_ns = scene.span(0.5, 1), scene.span(1.5, 2.5) + scene.recovery_ns // 2
    scene.take_away(lagging, away_ns, at_ns=swap_ns - away_ns)
    scene.crash(",".join(witnesses), scene.span(0.01, 0.3), at_ns=swap_ns)
    scene.depose(scene.span(0.1, 1), at_ns=swap_ns)


def followers_crash(scene: Scene) -> None:
    """All followers crash at once, and must go on without the leader from what is on their disks."""
    trigger = scene.moment(scene.followers[0], 10) if scene.chance(0.6) else None  # while a write is under way
    busy_ns = min(scene.unit_ns // 4, 200 * MILLISECOND)
    when: dict[str, Any] = {"on": trigger, "after_ns": scene.instant() // 4, "at_ns": busy_ns}
    scene.surge(LEADER, busy_ns)
    scene.crash(FOLLOWERS, scene.span(0.02, 1), **when)
    scene.depose(scene.span(0.1, 1), **when)


def blackout(scene: Scene) -> None:
    """All nodes crash at once, perhaps in the middle of a file operation, and return in any order."""
    kind, trigger = scene.crash_kind(), scene.moment(None, 60) if scene.chance(0.5) else None
    if scene.chance(0.4) and scene.followers:
        scene.take_away(scene.node(), scene.span(1, 3))  # so that the logs differ
        at_ns, trigger = scene.span(0.3, 2), None
    else:
        at_ns = 0
    if trigger or scene.chance(0.4):
        scene.add(kind, "all", scene.downtime(), on=trigger, at_ns=at_ns)
        return
    for node in scene.nodes:
        scene.add(kind, node, scene.span(0.05, 4) if node == LEADER else scene.downtime(), at_ns=at_ns)


def crash_at_event(scene: Scene) -> None:
    """A node crashes at a file operation, a message or a log event, and the others may have to rely on it afterwards."""
    trigger = scene.event()
    scene.crash("it", on=trigger, after_ns=scene.instant() if scene.chance(0.3) else 0, at_ns=scene.span(0.1, 1))
    if trigger and trigger.startswith(SAID):
        scene.take_away(LEADER, scene.span(1, 4))  # a quiet cluster logs little
    elif scene.followers and scene.chance(0.5):
        scene.depose(scene.span(0.1, 1), on=trigger)


def crash_in_recovery(scene: Scene) -> None:
    """A node crashes again while it recovers and catches up."""
    node, down_ns = scene.node(), scene.span(0.1, 6)
    scene.crash(node, down_ns)
    for _ in range(between(scene.draw, 1, 3)):
        scene.crash(node, scene.span(0.01, 0.3), on=scene.moment(node, 20), at_ns=down_ns + scene.span(0.05, 2))
    if scene.followers and scene.chance(0.4):
        scene.depose(scene.span(0.1, 1), target="leader", at_ns=down_ns + scene.span(0.1, 2))


def lagging_follower(scene: Scene) -> None:
    """A follower falls far behind, perhaps behind a snapshot, and is disturbed or suddenly needed while it catches up."""
    node, away_ns = scene.followers[0], scene.span(2, 14)
    scene.take_away(node, away_ns)
    if scene.chance(0.7):
        scene.surge(LEADER, away_ns)
    for _ in range(between(scene.draw, 1, 2)):
        at_ns, how = away_ns + scene.span(0.01, 1), scene.draw()
        trigger = scene.moment(node, 8) if scene.chance(0.6) else None
        if how < 0.3:
            scene.crash(node, on=trigger, at_ns=at_ns)
        elif how < 0.55:
            scene.depose(scene.span(0.1, 1), at_ns=away_ns if scene.chance(0.5) else at_ns)
        elif how < 0.8:
            late: Parameters = {"delay_ns": min(scene.span(1, 10), LONGEST_NS), "way": "in"}
            scene.add("delay", node, scene.span(0.05, 1), on=trigger, at_ns=at_ns, params=late)
        else:
            scene.add(scene.kind(*SLOWING, "pause", "reset"), node, scene.span(1, 8), on=trigger, at_ns=at_ns)


def contested_election(scene: Scene) -> None:
    """Two nodes that cannot hear each other compete for the others' votes, which may arrive in a later round."""
    voter = scene.pick(scene.nodes)
    first, second = [node for node in scene.nodes if node != voter][:2]
    length_ns = scene.span(3, 5)
    scene.link("drop", first, second, length_ns, way="both", probability=1.0)
    late: Parameters = {"delay_ns": min(scene.span(0.2, 1), LONGEST_NS), "way": scene.pick(("in", "out", "both"))}
    scene.add("delay", scene.pick((voter, first, second)), length_ns, params=late)
    scene.take_away(LEADER, scene.span(0.5, 1.2))


def restarting_voter(scene: Scene) -> None:
    """Two nodes that cannot hear each other start an election together. The voters come up when both are asking, with logs that
    favour neither, and restart after they have answered one."""
    first, second, *rest = scene.nodes
    voters, election = ",".join(rest), scene.election()
    lead_ns, down_ns = scene.unit_ns // 5, scene.span(0.01, 0.05)
    back_ns = lead_ns + down_ns + scene.span(0.4, 0.7)
    scene.crash(voters, back_ns)
    scene.crash(f"{first},{second}", down_ns, at_ns=lead_ns)
    scene.link("drop", first, second, back_ns + scene.span(1, 2), lead_ns, way="both", probability=1.0)
    if election and scene.chance(0.75):
        scene.take_away("it", scene.span(0.7, 1.5), on=election)
        scene.crash(voters, 0, on=election)
        return
    for _ in range(between(scene.draw, 1, 3)):
        when = scene.moment(rest[0], 8)
        scene.crash(voters, 0, on=when, after_ns=scene.instant() // 8, at_ns=back_ns + scene.span(0.05, 1))


def late_messages(scene: Scene) -> None:
    """Messages of one link arrive after the leadership has changed, perhaps twice."""
    for _ in range(between(scene.draw, 1, 2)):
        source = scene.pick(scene.nodes)
        target = scene.pick([node for node in scene.nodes if node != source])
        late_ns = min(scene.span(0.5, 5), LONGEST_NS)
        scene.link("delay", source, target, scene.span(0.2, 4), scene.span(0.01, 1), delay_ns=late_ns)
    scene.add("hold", scene.node(), scene.span(1, 6))
    flapping_leaders(scene)


def stale_connection(scene: Scene) -> None:
    """What the leader sends a follower is stuck for longer than a connection is trusted. It arrives after a new connection has
    brought the follower up to date. A follower that sleeps meanwhile does not make those messages obsolete by an election."""
    node, silent_ns = scene.followers[0], scene.span(3.5, 8)
    stuck_ns = min(silent_ns + scene.span(0.5, 2), LONGEST_NS)
    at_ns = scene.span(0.1, 0.4)  # so that a sleeper wakes to find that it has heard from the leader
    if "delay" not in scene.kinds or (
        "hold" in scene.kinds and scene.chance(0.2)
    ):  # a hold may pick an idle connection
        scene.add("hold", node, stuck_ns, at_ns=at_ns)
    else:
        scene.link(
            "delay", LEADER, node, int(silent_ns * (0.4 + 0.4 * scene.draw())), at_ns, delay_ns=stuck_ns, jitter_ns=0
        )
        scene.least_ns = at_ns + stuck_ns + silent_ns // 2
    if scene.chance(0.9):
        scene.add("pause", node, silent_ns)
    lagging, witnesses = _minority(scene)
    if not witnesses or scene.chance(0.7):
        scene.surge(LEADER, silent_ns)  # perhaps past a snapshot
        return
    # Nobody repairs what the old messages do, and nobody else has the latest writes.
    arrival_ns, away_ns = at_ns + stuck_ns, max(stuck_ns - silent_ns, scene.unit_ns // 10)
    scene.take_away(lagging, away_ns + scene.unit_ns // 5, at_ns=max(0, arrival_ns - away_ns))
    scene.depose(scene.span(0.1, 1), scene.kind("pause", "kill"), at_ns=max(0, arrival_ns - scene.unit_ns // 20))


def partial_partition(scene: Scene) -> None:
    """A partition of any shape, often with a crash or a pause inside."""
    length_ns = scene.span(1.5, 6)
    scene.add("partition", scene.node(), length_ns)
    if scene.chance(0.6):
        scene.take_away(scene.node(), scene.downtime(), at_ns=int(length_ns * scene.draw()))


def lagging_reads(scene: Scene) -> None:
    """One node after the other hears the rest late, while its clients read."""
    length_ns = min(scene.span(1, 2), 700_000_000)
    for place, node in enumerate(scene.nodes[:3]):
        late: Parameters = {"way": "in", "delay_ns": int(length_ns * (0.1 + 0.3 * scene.draw()))}
        scene.add("delay", node, length_ns, at_ns=place * length_ns, params=late)


def operator_action(scene: Scene) -> None:
    """Operators act on a busy node, which may crash or lose its peers during an action or just after it. On a slow disk the
    actions overlap with each other and with the node's own background work."""
    node, at_ns = scene.node(), scene.unit_ns // 10
    if scene.chance(0.6):
        scene.surge(LEADER, scene.unit_ns // 2)
    if scene.chance(0.5):
        scene.add("slow_sync", node, scene.unit_ns, params={"delay_ns": min(scene.span(0.01, 0.08), 100 * MILLISECOND)})
    names = [scene.pick(scene.offer.actions) for _ in range(between(scene.draw, 1, 3))]
    for number, name in enumerate(names):
        at_ns += scene.span(0.005, 0.1) if number else 0
        scene.add("action", node, scene.span(0.5, 1), at_ns=at_ns, params={"name": name})
    if names[-1] in scene.offer.log_events and scene.chance(0.5):
        trigger = f"{ordinal(names.count(names[-1]))} agent {node} {SAID}{names[-1]}"
        scene.crash(node, on=trigger, after_ns=scene.instant() // 4, at_ns=at_ns)
    elif scene.chance(0.3):
        scene.crash(node, on=scene.moment(node, 100), at_ns=at_ns + scene.span(0.02, 0.5))
    elif scene.chance(0.7):
        scene.crash(node, at_ns=at_ns + scene.span(0.02, 0.5))
    elif scene.followers and scene.chance(0.6):
        scene.depose(scene.span(0.1, 1), at_ns=at_ns + scene.span(0.005, 0.5))


def client_trouble(scene: Scene) -> None:
    """The clients of a node stall or are cut off, for long enough that a lease may run out."""
    scene.add(scene.kind("client_pause", "client_partition"), scene.node(), scene.span(2, 14))
    if scene.followers and scene.chance(0.5):
        scene.depose(scene.span(0.1, 1), at_ns=scene.span(0.1, 2))


def process_trouble(scene: Scene) -> None:
    """One process dies or stalls while the others on its node go on, often on the leader."""
    node, process = scene.pick(scene.offer.processes)
    everywhere = sum(name == process for _, name in scene.offer.processes) == len(scene.nodes)
    target = scene.node() if everywhere else f"agent:{node}"
    scene.add(scene.kind("kill", "pause", "terminate"), target, scene.span(0.3, 3), process=process)
    if scene.followers and scene.chance(0.3):
        scene.depose(scene.span(0.1, 1), at_ns=scene.span(0.1, 1))


def single(scene: Scene, kind: str | None = None, at_ns: int = 0, on: str | None = None) -> None:
    """One fault of any kind. Only kinds that leave the disks intact may hit several nodes."""
    kind = kind or scene.kind()
    assert kind is not None
    target = "it" if on else scene.node()
    if KINDS[kind].device in ("link", "process") and kind != "hog" and scene.chance(0.2):
        target = scene.pick(("all", "majority"))
    length_ns = scene.downtime() if kind in CRASHES else scene.span(0.2 if kind in OUTAGES else 1, 5)
    scene.add(kind, target, length_ns, at_ns=at_ns, on=on, after_ns=scene.instant())


def burst(scene: Scene) -> None:
    """Several faults of any kind that overlap, some of them at events."""
    single(scene)
    for _ in range(between(scene.draw, 1, 5)):
        trigger = scene.pick((None, None, scene.election(), scene.event()))
        single(scene, at_ns=int(4 * scene.unit_ns * scene.draw() ** 2), on=trigger)


def slow_down(scene: Scene) -> None:
    """Added to other scenarios: slow links or disks widen the windows between the steps of a protocol."""
    length_ns = scene.span(3, 7)
    if scene.followers and scene.chance(0.75):
        scene.slow_all("delay", length_ns, delay_ns=min(scene.span(0.02, 0.12), 100 * MILLISECOND), way="both")
    else:
        scene.slow_all("slow_sync", length_ns, delay_ns=min(scene.span(0.01, 0.08), 100 * MILLISECOND))


class Scenario(msgspec.Struct, frozen=True):
    write: Callable[[Scene], None]
    weight: float
    needs: tuple[str, ...] = ()
    """The run must have one of these kinds."""
    nodes: int = 2
    """The smallest cluster."""

    @property
    def name(self) -> str:
        return self.write.__name__.replace("_", "-")


SCENARIOS = (
    Scenario(isolated_leader, 1.0, OUTAGES),
    Scenario(paused_leader, 2.0, ("pause",)),
    Scenario(late_replies, 1.5, ("pause",), nodes=3),
    Scenario(flapping_leaders, 2.0, OUTAGES),
    Scenario(rival_leaders, 1.5, OUTAGES, nodes=3),
    Scenario(bare_quorum, 1.2, OUTAGES),
    Scenario(housekeeping, 1.2, CRASHES, nodes=3),
    Scenario(second_crash, 0.8, CRASHES, nodes=3),
    Scenario(followers_crash, 1.8, CRASHES),
    Scenario(blackout, 1.2, CRASHES, nodes=1),
    Scenario(crash_at_event, 1.0, CRASHES, nodes=1),
    Scenario(crash_in_recovery, 1.0, CRASHES, nodes=1),
    Scenario(lagging_follower, 1.2, OUTAGES),
    Scenario(contested_election, 0.5, ("delay",), nodes=3),
    Scenario(restarting_voter, 0.8, CRASHES, nodes=3),
    Scenario(late_messages, 1.0, ("delay", "hold")),
    Scenario(stale_connection, 1.5, ("delay", "hold")),
    Scenario(partial_partition, 0.7, ("partition",)),
    Scenario(lagging_reads, 0.4, ("delay",)),
    Scenario(operator_action, 10.0, ("action",), nodes=1),
    Scenario(client_trouble, 0.4, ("client_pause", "client_partition"), nodes=1),
    Scenario(burst, 2.0, nodes=1),
    Scenario(process_trouble, 4.0, ("kill", "pause", "terminate"), nodes=1),
)
