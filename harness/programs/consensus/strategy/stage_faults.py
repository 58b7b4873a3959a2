"""The single faults from which stages are made. One that the fault model lacks is replaced, or left out."""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from harness.programs.consensus.strategy.program import Program, can_restart
from nemesis.draws import Draw, choice
from nemesis.faults import Fault, Parameter
from nemesis.faults.fault import LONGEST_NS, UNTIL_THE_END
from nemesis.faults.messages import ALL_CLIENTS, WITHIN
from nemesis.faults.partition import HELD, IN_FLIGHT, LOST
from nemesis.plan import MILLISECOND
from nemesis.tolerance.fault_model import FaultModel, named_nodes
from nemesis.triggers.printed_steps import STEP

PARTITION = "partition"
PAUSE_SHARE = 0.05
SPREAD_SHARE = 0.2
HELD_FLIGHTS = 4
WINDOW_SHARE = 0.8
"""If nobody goes on without an agent, so many partitions stop only its current calls, and let it answer new ones."""

Stage = list[Fault]


class StageFaults:
    """A ``target`` is the words after ``step:``, and a ``fate`` is what happens to the messages in flight."""

    def __init__(self, program: Program, draw: Draw) -> None:
        self._model = program.model
        self._scale = program.scale
        self._extra_rate = program.extra_rate
        self._has_threads_only = program.has_threads_only
        self._draw = draw
        self._crashes = [kind for kind in ("power", "power", "kill") if kind in program.model.kinds]

    def absence(
        self, trigger: str, target: str, until: str, fate: str, limit_ns: int, *, may_spread: bool = True
    ) -> Stage:
        """Takes the agents away in a manner that the others notice, and stops what they have sent."""
        removal = self._removal()
        if removal == PARTITION:
            cut = self.cut(trigger, target, until, fate, limit_ns)
            return self._with_spread(cut) if self._draw() < SPREAD_SHARE and may_spread else cut
        absence = Fault(removal, STEP + target, trigger=trigger, until=until, duration_ns=limit_ns)
        return [*self.lose_in_flight(trigger, target), absence]

    def _removal(self) -> str:
        """Mostly the kind after which the others went on in the trial."""
        model = self._model
        measured = self._scale.pace.removal
        if measured == "kill" and can_restart(model) and "kill" in model.kinds:
            return measured
        prefers_pause = measured == "pause" or not model.in_flight or self._draw() < PAUSE_SHARE
        return "pause" if prefers_pause and "pause" in model.kinds else PARTITION

    def cut(self, trigger: str, target: str, until: str, fate: str, limit_ns: int = 0) -> Stage:
        """A pause stands in for a partition that the fault model lacks."""
        fates = self._model.in_flight
        limit_ns = limit_ns or self._scale.patience_ns
        fault = Fault("pause", STEP + target, trigger=trigger, until=until, duration_ns=limit_ns)
        if not fates:
            return [fault] if "pause" in self._model.kinds else []
        params: dict[str, Parameter] = {IN_FLIGHT: fate if fate in fates else fates[0]}
        if self._scale.needs_every_agent and self._draw() < WINDOW_SHARE:
            params["window_ns"] = min(LONGEST_NS, self._scale.flight_ns // 2)
        return [replace(fault, kind=PARTITION, params=params)]

    def lose_in_flight(self, trigger: str, target: str) -> Stage:
        if not self._model.in_flight:
            return []
        return [replace(fault, until=None) for fault in self.cut(trigger, target, "", LOST, self._scale.flight_ns)]

    def slow_links(self, trigger: str, until: str, delay_ns: int, limit_ns: int) -> Stage:
        if "delay" not in self._model.kinds or self._has_threads_only:  # theirs are late throughout
            return []
        way = WITHIN if self._model.is_one_program else "out"
        params: dict[str, Parameter] = {"delay_ns": min(delay_ns, LONGEST_NS), "jitter_ns": 0, "way": way}
        return [Fault("delay", "all", trigger=trigger, until=until, duration_ns=limit_ns, params=params)]

    def lose_replies(self, trigger: str) -> Stage:
        """All agents but the leader are killed while their replies are held."""
        flight_ns = self._scale.flight_ns
        held = Fault(
            PARTITION, "others", trigger=trigger, duration_ns=HELD_FLIGHTS * flight_ns, params={IN_FLIGHT: HELD}
        )
        kill = Fault("kill", "others", trigger=trigger, after_ns=flight_ns, duration_ns=MILLISECOND)
        return [*one_way([held], "mute"), kill]

    def held_requests(self, trigger: str, length_ns: int) -> Stage:
        """No new value arrives for so long. Its vote would store the ballot again, if a compaction has dropped it."""
        if "delay" not in self._model.kinds:
            return []
        params: dict[str, Parameter] = {"delay_ns": min(length_ns, LONGEST_NS), "jitter_ns": 0}
        params |= {"way": "in", "peer": ALL_CLIENTS}
        return [Fault("delay", "all", trigger=trigger, duration_ns=length_ns, params=params)]

    def more_writes(self, trigger: str, until: str, limit_ns: int) -> Stage:
        """Half of a service's load is reads, and a long wait for decisions would mostly cost heartbeats."""
        if not self._extra_rate:
            return []
        params: dict[str, Parameter] = {
            "clients": 1,
            "per_second": max(1, int(self._extra_rate / len(self._model.takers))),
        }
        return [Fault("surge", "all", trigger=trigger, until=until, duration_ns=limit_ns, params=params)]

    def downtime(self, trigger: str, target: str, until: str, limit_ns: int, *, prefers_kill: bool = False) -> Stage:
        kind = self._crashes[-1] if prefers_kill else choice(self._draw, self._crashes)
        return [Fault(kind, STEP + target, trigger=trigger, until=until, duration_ns=limit_ns)]

    def restart(self, trigger: str, target: str, after_ns: int, *, prefers_power: bool = False) -> Stage:
        """A power cut also loses what has not been synced. A kill closes the connections at once."""
        kind = self._crashes[0] if prefers_power else choice(self._draw, self._crashes)
        return [Fault(kind, STEP + target, trigger=trigger, after_ns=after_ns, duration_ns=MILLISECOND)]

    def _with_spread(self, stage: Stage) -> Stage:
        """The connections resume one by one, as they do when TCP has backed off."""
        return _with_params(stage, spread_ns=min(LONGEST_NS, 2 * self._scale.unit_ns))


def on_links(model: FaultModel, kind: str, nodes: Sequence[str], way: str, **params: Parameter) -> Iterator[Fault]:
    """A fault for the whole run, if the model allows it."""
    if kind in model.kinds and params.get("probability") != 0:
        params["way"] = WITHIN if model.is_one_program else way
        target = "all" if len(nodes) == len(model.nodes) else named_nodes(nodes)
        yield Fault(kind, target, at_ns=0, duration_ns=UNTIL_THE_END, params=params)


def late_messages(model: FaultModel, probability: float, longest_ns: int) -> Iterator[Fault]:
    """For the whole run, this share of all messages is overtaken by later ones."""
    jitter_ns = min(longest_ns, LONGEST_NS)
    if "reorder" in model.kinds:
        return on_links(model, "reorder", model.nodes, "both", probability=probability, jitter_ns=jitter_ns)
    return on_links(model, "delay", model.nodes, "both", delay_ns=0, jitter_ns=int(probability * jitter_ns))


def one_way(stage: Stage, direction: str) -> Stage:
    return _with_params(stage, shape="one_way", direction=direction)


def with_holes(stage: Stage) -> Stage:
    """Random links are cut, so two nodes may differ on whom they can reach."""
    return [replace(one, target="all") if one.kind == PARTITION else one for one in _with_params(stage, shape="holes")]


def only_old_connections(stage: Stage) -> Stage:
    """Those that already hold messages. Others work, and so do new ones."""
    return _with_params(stage, window_ns=1)


def _with_params(stage: Stage, **params: Parameter) -> Stage:
    return [replace(fault, params=fault.params | params) if fault.kind == PARTITION else fault for fault in stage]


def lingering(stage: Stage, linger_ns: int) -> Stage:
    return [replace(fault, linger_ns=linger_ns) if fault.until else fault for fault in stage]


def delayed(stage: Stage, after_ns: int) -> Stage:
    return [replace(fault, after_ns=after_ns) for fault in stage]
