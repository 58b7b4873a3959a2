"""The *closing* episodes of a run inject the faults that the model assumes, and that the search still owes.

They come last, so that a program which survives none of them still gets its chains. The scheduler skips to them when
the chains have had their share. A kill for good is the very last, since it leaves too few agents for further episodes.
So is a crash that loses replies on Queues, since any takeover would make up for a missing retry.
"""

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.programs.consensus.strategy.avoidance import model_without
from harness.programs.consensus.strategy.chain_faults import episode_faults
from harness.programs.consensus.strategy.chains import Chain, Point, Stop, Way
from harness.programs.consensus.strategy.circumstances import can_be_dense
from harness.programs.consensus.strategy.interference import reset_at, steps_of
from harness.programs.consensus.strategy.one_by_one import crash_stop_victims
from harness.programs.consensus.strategy.program import Program
from harness.programs.consensus.strategy.stage_faults import Stage, StageFaults, on_links
from harness.programs.consensus.strategy.stop_events import SENT, crash_at_write, nth
from harness.programs.consensus.strategy.time_scale import TimeScale
from nemesis.draws import choice, stream
from nemesis.faults import Fault, Parameter
from nemesis.faults.fault import CLOSING, LONGEST_NS, UNTIL_THE_END
from nemesis.plan import MILLISECOND
from nemesis.strategies.explored import KILL_FOR_GOOD, Progress, ThisCampaign
from nemesis.tolerance.fault_model import ON_DATAGRAMS, named_nodes
from nemesis.triggers.printed_steps import DECIDED, STEP, VOTE

URGENT_RUNS = 3
PERIOD = 3
"""One of so many runs ends with a kill for good."""
SPARE_PATIENCES = 3
PLAIN_KILL_SHARE = 0.3
LEADER_SHARE = 0.5
LOST_REPLIES = "lost replies"
SENDS = 8
"""A fault on links lasts for so many messages, so that it meets one under any load."""
DECISIONS = 2
APART_NS = 2 * MILLISECOND
_WORDS = {
    "stall": "a thread is held",
    "reset": "a connection is reset",
    "pause": "an agent is paused",
    "stutter": "an agent is slow",
    "duplicate": "messages are duplicated",
    "reorder": "messages are overtaken",
    "drop": "messages are lost",
    "partition": "a node is cut off",
    "kill": "an agent is killed",
    "power": "the power is cut",
    LOST_REPLIES: "the other agents crash before they have answered",
    KILL_FOR_GOOD: "an agent is killed for good",
}
"""In the order of the episodes: the mildest come first."""


class Closing(NamedTuple):
    episodes: Sequence[Sequence[Fault]] = ()
    is_owed: bool = False
    """Whether some of its faults have not yet taken effect in the search."""
    is_alone: bool = False
    """Whether the run has no chains."""

    def time_ns(self, scale: TimeScale) -> int:
        """The longest that they should take, with the rest of the episode before them."""
        return (len(self.episodes) + SPARE_PATIENCES) * scale.patience_ns if self.episodes else 0


def closing_of(program: Program, seed: int, progress: Progress | None, avoided: Collection[str] = ()) -> Closing:
    """``progress`` is None outside a search. A program that keeps escaping a fault gets it only in some later runs."""
    assumed = assumed_faults(program, seed)
    campaign = progress.campaign if progress else ThisCampaign(owed=())
    is_urgent = campaign.closings < URGENT_RUNS
    has_turn = progress is None or seed % PERIOD == 0
    owed = [name for name in assumed if (is_urgent or has_turn) and (campaign.owed is None or name in campaign.owed)]
    wanted = set(owed)
    may_repeat = program.has_lasting_crashes and not program.printed.single_decree and KILL_FOR_GOOD not in avoided
    if may_repeat and (has_turn or program.needs_lasting_crash):
        wanted.add(KILL_FOR_GOOD)
    wants_kill = "kill" in owed or (has_turn and "kill" in model_without(program.model, avoided).kinds)
    if wants_kill and program.can_lose_replies and can_be_dense(program):
        wanted.add(LOST_REPLIES)
    has_missed = campaign.owed is not None and is_urgent
    is_alone = bool(owed) and (has_missed or program.printed.single_decree)
    stages = _Stages(program, seed, is_owed=bool(owed), is_alone=is_alone)
    episodes = [
        [replace(fault, stage=1, within_ns=program.scale.patience_ns, scenario=CLOSING + _WORDS[name]) for fault in one]
        for name in _WORDS
        if name in wanted and name in (*assumed, LOST_REPLIES)
        for one in filter(None, stages.for_fault(name))
    ]
    if owed and not can_be_dense(program):
        episodes = [_all_at_once(episodes, stages.soon)]
    return Closing(episodes, bool(owed), is_alone)


def assumed_faults(program: Program, seed: int) -> list[str]:
    """Delays need no episode, since they last throughout each run."""
    model = program.model
    if program.has_threads_only:
        return []
    possible = set(model.kinds)
    crashable = model.crashable(seed)
    if "kill" in possible and crash_stop_victims(model, crashable, seed):
        possible.add(KILL_FOR_GOOD)
    if set(crashable).isdisjoint(model.restarting):
        possible -= {"kill", "power"}
    if model.is_one_program:
        possible -= {"reset", "partition", *ON_DATAGRAMS}
    if model.is_one_program and model.max_down:  # its agents lose power together
        possible.discard("power")
    if program.scale.pace.streams_only:
        possible -= set(ON_DATAGRAMS)
    return [name for name in _WORDS if name in possible]


def _all_at_once(episodes: Sequence[Sequence[Fault]], trigger: str) -> list[Fault]:
    """For a program that may be done after a few messages. A crash would end the other faults, so each comes later."""
    faults = []
    for number, episode in enumerate(episodes, 1):
        for fault in episode:
            after_ns = number * APART_NS if fault.kind in ("kill", "power") else 0
            faults.append(replace(fault, trigger=trigger, after_ns=after_ns, within_ns=0))
    return list({fault.scenario + fault.kind: fault for fault in faults}.values())


class _Stages:
    def __init__(self, program: Program, seed: int, *, is_owed: bool, is_alone: bool) -> None:
        self._program = program
        self._model = program.model
        self._scale = program.scale
        self._seed = seed
        self._is_owed = is_owed
        self._is_alone = is_alone
        self._draw = stream(f"{seed}/closing")
        self._faults = StageFaults(program, self._draw)
        self.soon = steps_of(program)[0] if program.model.is_one_program else SENT
        """The most frequent event that shows an agent."""

    def for_fault(self, name: str) -> Iterator[Stage]:
        """Each is an episode. A thread and a connection get two tries, because few moments suit them."""
        unit_ns = self._scale.unit_ns
        events = dict.fromkeys((self.soon, steps_of(self._program)[0]))
        match name:
            case "stall":
                yield from ([Fault(name, "it", trigger=event, duration_ns=unit_ns // 2)] for event in events)
            case "reset":
                yield from ([reset_at(event)] for event in events)
            case "pause" | "stutter":
                target = STEP + "author" if self._model.is_one_program else "it"
                yield [Fault(name, target, trigger=self.soon, duration_ns=unit_ns)]
            case "partition":
                yield [replace(fault, target="it") for fault in self._faults.cut(SENT, "", nth(SENDS, SENT), "")]
            case "power" if self._model.is_one_program:  # the chains mostly kill such agents instead
                _, before_sync = crash_at_write(self._program, prefers_kill=False)
                yield [replace(self._restart(name), trigger=before_sync, params={"unsynced": "torn"})]
                yield [self._restart(name)]
            case _ if name == LOST_REPLIES:
                yield self._faults.lose_replies(nth(2, STEP + VOTE))
            case "kill" | "power":
                yield [self._restart(name)]
            case _ if name in ON_DATAGRAMS:
                yield list(self._on_datagrams(name))
            case _:
                kill = self._kill_for_good()
                yield kill + self._time_after(kill[0])

    def _on_datagrams(self, kind: str) -> Iterator[Fault]:
        params: dict[str, Parameter] = {"probability": 1.0, "limit": 1}
        if kind != "drop":
            params["jitter_ns"] = min(self._scale.unit_ns, LONGEST_NS)
        # Replies to clients are sends too, but a decision needs messages between the nodes.
        until = nth(DECISIONS, STEP + DECIDED) if self._program.has_clients else nth(SENDS, SENT)
        for fault in on_links(self._model, kind, self._model.nodes, "both", **params):
            yield replace(fault, at_ns=None, trigger=SENT, until=until, duration_ns=self._scale.patience_ns)

    def _restart(self, kind: str) -> Fault:
        model = self._model
        if model.is_one_program and kind == "kill":
            return Fault(kind, STEP + "author", trigger=self.soon, duration_ns=MILLISECOND)
        node = choice(self._draw, [node for node in model.crashable(self._seed) if node in model.restarting])
        target = "all" if model.is_one_program else named_nodes([node])
        return Fault(kind, target, trigger=self.soon, duration_ns=MILLISECOND)

    def _kill_for_good(self) -> Stage:
        """Aiming at a ballot may miss, so a run without chains names its victims.

        A stopped ballot loses its messages, and with them the news of the death. So the first kill is a plain one.
        """
        model = self._model
        kill = Fault("kill", STEP + "author", trigger=self.soon, duration_ns=UNTIL_THE_END)
        if model.is_one_program:  # the roles of processes are unknown, so the others may not do without two
            hits_leader = not self._is_alone and (self._is_owed or self._draw() < LEADER_SHARE)
            leader = "leader" if self._program.printed.votes else STEP + "proposer"
            return [replace(kill, target=leader) if hits_leader else kill]
        if not self._is_alone:
            kill = replace(kill, trigger=choice(self._draw, steps_of(self._program)))
        can_aim = not self._is_alone and not model.restarting and all(map(model.may_lose, self._proposer_roles()))
        if not can_aim:
            victims = crash_stop_victims(model, model.crashable(self._seed), self._seed)
            return [replace(kill, target=named_nodes(victims))]
        if self._is_owed or self._draw() < PLAIN_KILL_SHARE:
            return [replace(kill, target=STEP + "proposer,voters,bystanders")]
        points = (Point.VOTE, Point.QUORUM) if self._program.printed.votes else (Point.LEARNED,)
        chain = Chain((Stop(choice(self._draw, points), Way.FOR_GOOD),))
        return list(episode_faults(self._program, chain, self._draw, episode=1))

    def _proposer_roles(self) -> set[str]:
        return set(map(self._model.role_of, self._model.takers))

    def _time_after(self, kill: Fault) -> Stage:
        """Keeps the load going for several takeovers, since the survivors may take that long to give up."""
        scale = self._scale
        slow = self._faults.slow_links(str(kill.trigger), "", scale.reaction_ns, scale.patience_ns)
        return [replace(fault, until=None) for fault in slow]
