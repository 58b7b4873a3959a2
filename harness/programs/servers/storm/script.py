"""Collects the faults that one part of an episode writes, as in ``script.add("kill", LEADER, FLASH)``.

That line kills the leader for a very short time. Time zero is the start of the event that the episode is about, such as
an election, so a fault with a negative ``at_ns`` prepares it. A target is either a list of aliases for nodes
(``@leader,@follower1``), or one of a plan's own targets (``all``, ``it``, ``others``).
"""

from collections.abc import Mapping, Sequence
from typing import Any

from harness.programs.servers.storm.episode import LOAD, STIMULUS, STRIKE, WHOLE_EPISODE, Opening
from harness.programs.servers.storm.ladders import PERIODIC_WORK
from harness.programs.servers.storm.parameters import Parameters, bounded, parameters, within_node
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.sizes import value_bytes
from nemesis.faults import KINDS, Fault, Parameter, fault_params
from nemesis.plan import SECOND
from nemesis.search_memory import tuning
from nemesis.search_memory.kinds import ACTION, OUTAGES
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import EVENLY, HOP, IN_FLIGHT_NS, MEDIUM, RARELY, USUALLY, Span
from nemesis.targets.aliases import LEADER
from nemesis.tolerance.excluded_faults import effects_of_parameters
from nemesis.tolerance.storage_promises import REORDERING_MODES
from nemesis.triggers import SERVED

ISOLATE: Parameters = {"shape": "isolate"}
MUTE: Parameters = {"shape": "one_way", "direction": "mute"}
DEAF: Parameters = {"shape": "one_way", "direction": "deaf"}
EVERY_PEER = ""

Length = int | Span
"""Nanoseconds, or a range to choose them from."""


class Script:
    """Collects the faults of one part, which get ``name``. In all methods, ``when`` is passed on to ``add``."""

    def __init__(self, scene: Scene, name: str) -> None:
        self.scene = scene
        self.dice = scene.dice
        self.cluster = scene.cluster
        self.name = name
        self.faults: list[Fault] = []

    def opening(self, **fields: Any) -> Opening:
        """When and where a strike may follow the stimulus.

        Its window and grace period are short unless they are given.
        """
        usual_ns = self.dice.short_ns // 2
        return Opening(**{"window_ns": usual_ns, "grace_ns": usual_ns, **fields})

    def add(
        self,
        kind: str | None,
        target: str,
        length: Length,
        *,
        at_ns: int = 0,
        on: str | None = None,
        params: Mapping[str, Parameter] | None = None,
        **fields: Any,
    ) -> None:
        """Add a fault, unless the run lacks its kind, or the system excludes its effect.

        It starts at ``at_ns``, or with ``on`` at the first such event after that time. ``params`` override the random
        parameters of the kind. ``fields`` are further fields of ``Fault``: ``after_ns``, ``until``, ``linger_ns``,
        ``process`` and ``name``.
        """
        if kind is None or not self.scene.has(kind) or not target:
            return
        if on is None:
            fields |= {"at_ns": at_ns, "after_ns": 0}
        else:
            fields |= {"trigger": on, "wait_ns": at_ns}
        fields.setdefault("name", self.name)
        length_ns = self._nanoseconds(length)
        must_last = KINDS[kind].lasts or kind == "pause" or fields.get("until")
        if must_last and length_ns != WHOLE_EPISODE:
            length_ns = max(length_ns, self.dice.short_ns // 20)
        if target.startswith("@"):
            target = f"agent:{target}"
        chosen = parameters(kind, self.dice, self.scene.offer) | dict(params or {})
        if self.scene.rules_out(*effects_of_parameters(kind, chosen)):
            if "senders" not in chosen:
                return
            chosen["senders"] = "wait"  # the messages are still late
        if chosen.get("unsynced") in REORDERING_MODES and fields["name"] != STRIKE:
            chosen["unsynced"] = "torn"  # reordering excuses a failed start, which other parts are there to expose
        if len(self.cluster.nodes) == 1 and "way" in KINDS[kind].params:
            chosen = within_node(chosen)
        if kind == "surge":
            chosen = self._fitted_load(target, chosen)
        self.faults.append(Fault(kind, target, duration_ns=length_ns, params=bounded(kind, chosen), **fields))

    def _nanoseconds(self, length: Length) -> int:
        return self.dice.time(length) if isinstance(length, Span) else length

    # Nodes.

    def crash(self, target: str, length: Length = 0, **when: Any) -> None:
        self.add(self.scene.crash_kind(), target, length, **when)

    def take_away(
        self, target: str, length: Length, kind: str | None = None, shape: Parameters | None = None, **when: Any
    ) -> None:
        """Make the target unavailable, by ``kind`` or a random outage. ``shape``: the parameters for a partition."""
        kind = kind or self.scene.kind(*OUTAGES)
        if kind != "partition":
            self.add(kind, target, length, **when)
            return
        if shape is None:
            shape = MUTE if self.dice.chance(RARELY) else ISOLATE
        if target.startswith("@"):  # only a list of aliases can be extended
            target = group([target, *self.former_members()])
        self.add(kind, target, length, params=shape, **when)

    def former_members(self) -> list[str]:
        """The removed nodes to put on the minority side of a partition, where a node may wrongly count their votes."""
        return self.cluster.removed if self.dice.chance(USUALLY) else []

    def depose(self, target: str, linger: Length, kind: str | None = None, **when: Any) -> None:
        """Make the leader unavailable until another node has led for ``linger``."""
        linger_ns = self._nanoseconds(linger)
        election = self.scene.election()
        if election:
            limit_ns = self.dice.patience_ns + linger_ns
            self.take_away(target, limit_ns, kind, until=election, linger_ns=linger_ns, **when)
        else:
            self.take_away_until_served(target, linger_ns + self.dice.failover_ns, kind, **when)

    def election_limit_ns(self) -> int:
        """How long to wait for each of several elections. Returning nodes split the vote, and a miss ends the chain."""
        return 2 * self.dice.patience_ns

    def take_away_until_served(self, target: str, linger: Length, kind: str | None = None, **when: Any) -> None:
        """Make the target unavailable until the other nodes have served writes for ``linger``."""
        linger_ns = self._nanoseconds(linger)
        limit_ns = self.dice.patience_ns + self.scene.knowledge.restart_ns + linger_ns
        self.take_away(target, limit_ns, kind, until=SERVED, linger_ns=linger_ns, **when)

    def act(self, action: str, target: str = "", **when: Any) -> None:
        """Run an operator action, by default on a random node."""
        target = target or self.dice.pick(self.cluster.nodes)
        self.add(ACTION, target, self.dice.short_ns, params={"name": action}, **when)

    # Messages.

    def delay(
        self, target: str, length: Length, by: Length, way: str = "in", peer: str = EVERY_PEER, **when: Any
    ) -> None:
        """Delay the target's messages by a constant time."""
        params: Parameters = {"delay_ns": self._nanoseconds(by), "jitter_ns": 0, "way": way, "peer": peer}
        self.add("delay", target, length, params=params, **when)

    def delay_replies(self, target: str) -> None:
        """Keep the last messages to a node in flight until the stimulus begins."""
        self.delay(target, IN_FLIGHT_NS, by=IN_FLIGHT_NS, at_ns=-IN_FLIGHT_NS)

    def fix_message_delay(self) -> int:
        """Delay all messages equally, so that a fault can fall between the steps of a protocol. Returns the delay."""
        hop_ns = min(self.dice.time(HOP), tuning.LONGEST_HOP_NS)
        self.delay("all", WHOLE_EPISODE, by=hop_ns, name=STIMULUS)
        return hop_ns

    # Load.

    def surge(self, target: str, length: Length, **when: Any) -> None:
        self.add("surge", target, length, name=LOAD, **when)

    def _fitted_load(self, target: str, params: Parameters) -> Parameters:
        """The parameters of a surge, within what the system has shown that it can serve."""
        params = {name: value for name, value in params.items() if value}
        capacity = self.scene.knowledge.capacity
        if capacity is None:
            return params
        wanted = fault_params(Fault("surge", params=params))
        nodes = len(self.cluster.nodes) if target == "all" else target.count(",") + 1
        rate = max(1, capacity // nodes)
        clients = min(int(wanted["clients"]), max(1, rate // 2))  # so that a request queues for half a second at most
        together = min(int(wanted["together"]), clients)
        return params | {"per_second": min(int(wanted["per_second"]), rate), "clients": clients, "together": together}

    def pile_up(self, length_ns: int, **when: Any) -> None:
        """Send many writes to the leader. They come in groups, because a batch costs little more than one write."""
        together = self.dice.pick(tuning.WRITES_TOGETHER)
        size = self._value_bytes(length_ns, self.scene.knowledge.surge_rate)
        params: Parameters = {"together": together, "value_bytes": size}
        if length_ns >= tuning.LONG_SURGE_NS:
            params |= {"together": tuning.LONG_SURGE_BATCH, "clients": tuning.LONG_SURGE_BATCH}
        self.surge(LEADER, length_ns, params=params, **when)

    def _value_bytes(self, length_ns: int, rate: int) -> int:
        """Some surges write large values, which span pages and packets."""
        writes = rate * length_ns / SECOND
        if length_ns >= tuning.LONG_SURGE_NS:
            return value_bytes(self.scene, writes, tuning.LONG_SURGE_BYTES * length_ns / tuning.LONG_SURGE_NS)
        if Trait.UNDISTURBED in self.scene.traits or not self.dice.chance(RARELY):
            return 0
        return value_bytes(self.scene, writes, self.dice.log_uniform(*tuning.SURGE_BYTES))

    def full_surge_ns(self) -> int:
        """The length of a surge that shows the system's periodic work."""
        return PERIODIC_WORK.sufficient_ns(self.scene.knowledge) or tuning.FULL_SURGE_NS

    def backlog_ns(self, periods: float = tuning.PERIODS_IN_BACKLOG) -> int:
        """The length of a surge that makes the nodes compact their logs. Writes are the main cost of a run, so it is
        as short as the measured period of that work allows."""
        full_ns = self.full_surge_ns()
        work = self.scene.knowledge.periodic_work(full_ns)
        if work is None:
            return full_ns // 2
        _, period_ns = work
        needed_ns = max(tuning.SHORTEST_BACKLOG_NS, int(periods * period_ns))
        return min(needed_ns, full_ns)

    def light_writes(self, target: str, length_ns: int, **when: Any) -> None:
        """Add a light write load, so that even a short interval contains several writes."""
        length_ns = min(length_ns, SECOND)
        size = self._value_bytes(length_ns, tuning.LIGHT_WRITES["per_second"])
        self.surge(target, length_ns, params={**tuning.LIGHT_WRITES, "value_bytes": size}, **when)

    def writes_during_error(self, length_ns: int, **when: Any) -> None:
        """A disk error harms only what is written while it lasts. Usually write several pages."""
        if self.dice.chance(USUALLY):
            self.fill_pages(length_ns, **when)
        else:
            self.light_writes(LEADER, length_ns, **when)

    def fill_pages(self, length_ns: int, **when: Any) -> None:
        """Write several pages. A full disk still has room in a partly filled one, and the next write repairs that."""
        size = value_bytes(self.scene, 1, tuning.PAGE_SPANNING_BYTES)
        length_ns = min(length_ns, tuning.SHORTEST_BACKLOG_NS)
        if size == tuning.PAGE_SPANNING_BYTES:
            self.surge(LEADER, length_ns, params={**tuning.LIGHT_WRITES, "value_bytes": size}, **when)
        else:
            self.pile_up(length_ns, **when)

    def writes_in_flight(self) -> None:
        """Start writes just before the stimulus. Under the usual light load, it would mostly find the nodes idle."""
        self.surge(LEADER, IN_FLIGHT_NS, at_ns=-IN_FLIGHT_NS)

    def fill_pipeline(self) -> None:
        """Slow down messages and send writes to every node, so that the stimulus finds some at each stage:
        being forwarded, in the leader's log, replicated, and committed but not yet answered."""
        hop_ns = min(self.dice.time(HOP), tuning.LONGEST_HOP_NS)
        length_ns = tuning.PIPELINE_HOPS * hop_ns
        load = {
            "clients": tuning.PIPELINE_HOPS * tuning.WRITES_PER_HOP,
            "per_second": tuning.WRITES_PER_HOP * SECOND // hop_ns,
        }
        self.delay("all", length_ns, by=hop_ns, at_ns=-length_ns)
        self.surge("all", length_ns, at_ns=-length_ns, params=load)

    def add_uncommitted(self, target: str, *, early: bool, writes: int = 0, total_bytes: int = 0) -> None:
        """Give a node that is being cut off many uncommitted writes, possibly more than fit into one batch.

        With ``early``, they start just before the cut while replies are delayed, so its peers hold some too."""
        clients = writes or self.dice.pick(tuning.BURST_CLIENTS)
        load = {"clients": clients, "per_second": tuning.BURST_RATE * clients}
        load["value_bytes"] = value_bytes(self.scene, clients, total_bytes)
        self.surge(target, tuning.BURST_NS, at_ns=-IN_FLIGHT_NS if early else 0, params=load)
        if early:
            self.delay_replies(target)

    def probe_all(self, length: Length = MEDIUM, **when: Any) -> None:
        self.probe("all", length, **when)

    def probe(self, target: str, length: Length, requests: int = tuning.PROBE_REQUESTS, **when: Any) -> None:
        """Send reads and writes, so that a short window has some although the usual load is light.

        Each node gets ``requests`` in ``Dice.short_ns``.
        """
        load = {"clients": tuning.PROBE_CLIENTS, "per_second": self._probe_rate(requests), "reads": EVENLY}
        self.surge(target, length, params=load, **when)

    def probe_stale(self, node: str, length: Length, **when: Any) -> None:
        """Write at a healthy node, and read the latest keys at this one, which a fault may have left behind."""
        length_ns = self._nanoseconds(length)
        rate = self._probe_rate(tuning.PROBE_REQUESTS)
        healthy = self.cluster.follower if node == LEADER else LEADER
        self.surge(healthy, length_ns, params={"clients": tuning.PROBE_CLIENTS, "per_second": rate}, **when)
        self.read_at(node, length_ns, **when)

    def read_at(self, node: str, length_ns: int, **when: Any) -> None:
        """Send mostly reads of the latest keys, from so many clients that they go on while the node does not answer."""
        rate = self._probe_rate(tuning.PROBE_REQUESTS)
        reads = {"clients": 2 * tuning.PROBE_CLIENTS, "per_second": rate, "reads": USUALLY}
        self.surge(node, length_ns, params=reads, **when)

    def _probe_rate(self, requests: int) -> int:
        return max(tuning.LOWEST_PROBE_RATE, requests * SECOND // self.dice.short_ns)


def group(nodes: Sequence[str]) -> str:
    """Several nodes as one target."""
    return ",".join(nodes)
