"""Generates the runs that kill the agents of one program.

The chains cannot do that, because only ``main()`` can start an agent again, and it takes its time. These runs are short,
so that no later fault cures a stall. An idle agent holds the lock of its Queue, and one that takes a step does not.
Some runs kill only at steps, so that a lock which stays taken does not hide the other mistakes.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from harness.programs.consensus.strategy.program import Program
from harness.programs.consensus.strategy.run import Run
from harness.programs.consensus.strategy.stop_events import DECIDED, nth
from nemesis.draws import Draw, between, choice, stream
from nemesis.faults import Fault, Parameter
from nemesis.faults.fault import LONGEST_NS, UNTIL_THE_END
from nemesis.faults.messages import WITHIN
from nemesis.plan import MILLISECOND, SECOND
from nemesis.strategies.explored import Progress
from nemesis.triggers.printed_steps import QUORUM, STEP, VOTE

PERIOD = 3
PERIOD_WITHOUT_RESTARTS = 9
"""After the first runs. There is less to find if no agent returns."""
FIRST_RUNS = 3
EXTRA_TURN = 2
"""With restarts, two sorts of run alternate, and a short search should have both."""
LEAST_DOWNTIME_NS = SECOND
"""If ``main()`` has not replaced the agent by then, the whole program is restarted."""
EARLIER_DECISIONS = (2, 5)
HELD_FLIGHTS = 4
AUTHOR = STEP + "author"


def is_turn_of_kills(program: Program, seed: int, progress: Progress) -> bool:
    model = program.model
    has_agents = model.is_one_program and program.scale.pace.forked > 0
    if not has_agents or "kill" not in model.kinds or not model.crashable(seed):
        return False
    turn = seed - progress.storms.runs
    if model.restarting:
        return turn % PERIOD == 1 or turn == EXTRA_TURN
    if not progress.runs and program.scale.pace.waited_ns and program.printed.claims_progress:
        return True  # the others did not go on in the trial
    return turn % (PERIOD if progress.runs < FIRST_RUNS else PERIOD_WITHOUT_RESTARTS) == 1


def kill_episodes(run: Run) -> Iterator[Fault]:
    draw = stream(f"{run.seed}/kills")
    kills = _Kills(run.program, draw)
    model = run.program.model
    turn = run.seed - run.progress.storms.runs
    round_ = 1 if turn == EXTRA_TURN else turn // PERIOD
    if not model.restarting:
        episodes = [kills.for_good(round_ if run.progress.runs >= FIRST_RUNS else 0)]
    elif model.max_down:  # nothing shows when an agent has recovered, so only one is killed
        episodes = [kills.at_step(AUTHOR) if round_ % 2 else kills.while_idle()]
    elif round_ % 2:
        episodes = [kills.torn_write(), kills.torn_write(), kills.at_step(choice(draw, (AUTHOR, kills.leader)))]
    else:
        episodes = [kills.while_idle(), kills.with_unsent_votes()]
    for number, faults in enumerate(filter(None, episodes), 1):
        wait_ns = run.program.scale.unit_ns if number > 1 else 0
        yield from (replace(fault, episode=number, stage=1, wait_ns=wait_ns) for fault in faults)


class _Kills:
    """Each method returns the faults of one episode."""

    def __init__(self, program: Program, draw: Draw) -> None:
        self._program = program
        self._scale = program.scale
        self._draw = draw
        self._downtime_ns = max(LEAST_DOWNTIME_NS, 2 * program.scale.unit_ns)
        self.leader = "leader" if program.printed.votes else STEP + "proposer"

    def _at(self, event: str) -> str:
        return STEP + event if self._program.printed.votes else DECIDED

    def for_good(self, round_: int) -> list[Fault]:
        """It comes when the agent has sent what it had to."""
        victims = ((self.leader, self._at(QUORUM)), (AUTHOR, self._at(VOTE)), (self.leader, DECIDED), (AUTHOR, DECIDED))
        victim, event = victims[round_ % len(victims)]
        earlier = 0 if self._program.printed.single_decree else between(self._draw, *EARLIER_DECISIONS)
        kill = Fault("kill", victim, trigger=nth(earlier + 1, event), duration_ns=UNTIL_THE_END)
        return [replace(kill, after_ns=self._scale.reaction_ns, scenario="an agent is killed for good")]

    def at_step(self, victim: str) -> list[Fault]:
        kill = Fault("kill", victim, trigger=self._at(VOTE), duration_ns=self._downtime_ns)
        return [replace(kill, scenario="an agent is killed at a step")]

    def while_idle(self) -> list[Fault]:
        kill = Fault("kill", AUTHOR, trigger=DECIDED, duration_ns=self._downtime_ns)
        return [replace(kill, after_ns=self._scale.flight_ns, scenario="an idle agent is killed")]

    def with_unsent_votes(self) -> list[Fault]:
        """A Queue loses a message only if its sender dies before its feeder thread has written it."""
        if not self._program.printed.votes or "delay" not in self._program.model.kinds:
            return []
        trigger = STEP + VOTE
        flight_ns = self._scale.flight_ns
        params: dict[str, Parameter] = {
            "delay_ns": min(HELD_FLIGHTS * flight_ns, LONGEST_NS),
            "jitter_ns": 0,
            "way": WITHIN,
        }
        faults = [
            Fault("delay", "all", trigger=trigger, duration_ns=flight_ns, params=params),
            Fault("kill", "others", trigger=trigger, after_ns=flight_ns, duration_ns=self._downtime_ns),
        ]
        return [replace(fault, scenario="the voters are killed before their votes are sent") for fault in faults]

    def torn_write(self) -> list[Fault]:
        """The agents share a machine, so they lose power together."""
        if "power" not in self._program.model.kinds:
            return []
        trigger = nth(between(self._draw, *EARLIER_DECISIONS), "before file:sync *")
        cut = Fault("power", "all", trigger=trigger, duration_ns=MILLISECOND, params={"unsynced": "torn"})
        return [replace(cut, scenario="a power cut tears a write")]
