"""Finds out how long a stimulus must last to have its effect on this system.

How many writes does it take until a node makes a snapshot? The search cannot know, so it tries a short surge, and then
longer ones. These lengths are the *rungs* of a *ladder*. The search climbs until the effect appears, and then stays on
the lowest rung that usually has it. The attempts are counts in the campaign's memory, so parallel runs add up.
"""

from dataclasses import dataclass

from harness.programs.servers.storm.episode import Attempt
from harness.programs.servers.storm.knowledge import Knowledge
from nemesis.plan import SECOND
from nemesis.search_memory import tuning
from nemesis.search_memory.dice import Dice


@dataclass(frozen=True)
class Ladder:
    effect: str
    rungs_ns: tuple[int, ...]
    """Each is about 1.4 times the previous one."""
    first_stride: int
    """How many rungs to climb after the first failure. The strides grow until the effect has appeared."""

    def tries(self, knowledge: Knowledge, rung_ns: int) -> int:
        return knowledge.effect(f"{self.effect}: {rung_ns}").tries

    def successes(self, knowledge: Knowledge, rung_ns: int) -> int:
        return knowledge.effect(f"{self.effect}: {rung_ns}").effects

    def all_successes(self, knowledge: Knowledge) -> int:
        return sum(self.successes(knowledge, rung_ns) for rung_ns in self.rungs_ns)

    def tried(self, knowledge: Knowledge) -> list[int]:
        return [rung_ns for rung_ns in self.rungs_ns if self.tries(knowledge, rung_ns)]

    def note(self, knowledge: Knowledge, rung_ns: int, *, worked: bool) -> None:
        knowledge.note_effect(f"{self.effect}: {rung_ns}", worked=worked)

    def next_writes(self, knowledge: Knowledge) -> float:
        """How many writes the next attempt will take; 0 if no rung has had the effect and none is left."""
        length_ns = self.sufficient_ns(knowledge) or self._higher_ns(knowledge) or 0
        return length_ns * knowledge.surge_rate / SECOND

    def sufficient_ns(self, knowledge: Knowledge) -> int | None:
        """The lowest rung that usually has the effect."""
        for rung_ns in self.tried(knowledge):
            if self.successes(knowledge, rung_ns) >= tuning.RELIABLE * self.tries(knowledge, rung_ns):
                return rung_ns
        return None

    def is_climbing(self, knowledge: Knowledge) -> bool:
        """Whether the effect is still missing, and a higher rung is left."""
        return self.sufficient_ns(knowledge) is None and self._higher_ns(knowledge) is not None

    def attempt(self, knowledge: Knowledge, dice: Dice, guess_ns: int, *, must_work: bool = False) -> Attempt:
        """The next rung to try. ``guess_ns`` is where to begin. ``must_work``: prefer the effect to a low cost."""
        first_ns = next((rung_ns for rung_ns in self.rungs_ns if rung_ns >= guess_ns), self.rungs_ns[-1])
        tried = self.tried(knowledge)
        sufficient_ns = self.sufficient_ns(knowledge)
        if sufficient_ns is not None and must_work:
            return Attempt(self.effect, self._with_margin(knowledge, sufficient_ns))
        if sufficient_ns is not None:
            return Attempt(self.effect, self._near(knowledge, dice, sufficient_ns))
        if not tried:
            return Attempt(self.effect, first_ns)
        higher_ns = self._higher_ns(knowledge)
        if higher_ns is not None:
            return Attempt(self.effect, higher_ns)
        # The effect may merely be invisible, so all lengths keep their turns, at equal costs.
        length = knowledge.choose(f"length without {self.effect}", map(str, tried), dice.draw, cost=int)
        return Attempt(self.effect, int(length))

    def _with_margin(self, knowledge: Knowledge, sufficient_ns: int) -> int:
        """A first guess that has worked only once may be just at the threshold.

        A climb mostly overshoots, and so does a guess from the measured period of the snapshots.
        """
        has_margin = self.tried(knowledge)[0] < sufficient_ns or knowledge.periodic_work() is not None
        if has_margin or self.successes(knowledge, sufficient_ns) > 1:
            return sufficient_ns
        return next((rung_ns for rung_ns in self.rungs_ns if rung_ns > sufficient_ns), sufficient_ns)

    def _near(self, knowledge: Knowledge, dice: Dice, sufficient_ns: int) -> int:
        """Try one rung less, which is cheaper: at once if the climb has skipped it, and rarely once it has failed."""
        lower_ns = self.rungs_ns[max(0, self.rungs_ns.index(sufficient_ns) - 1)]
        tries = self.tries(knowledge, lower_ns)
        if tries:
            chance = tuning.SOMETIMES / (1 + tries - self.successes(knowledge, lower_ns))
        elif self.tried(knowledge)[0] < lower_ns:
            chance = 1
        else:
            chance = tuning.USUALLY
        return lower_ns if dice.chance(chance) else sufficient_ns

    def _higher_ns(self, knowledge: Knowledge) -> int | None:
        """The next rung; None at the top."""
        tried = self.tried(knowledge)
        if not tried:
            return self.rungs_ns[0]
        higher = self.rungs_ns[self.rungs_ns.index(tried[-1]) + 1 :]
        if not higher:
            return None
        stride = 1 if self.all_successes(knowledge) else min(self.first_stride + len(tried) - 1, tuning.LONGEST_STRIDE)
        return higher[:stride][-1]


def _rungs_ns(lowest: int, highest: int) -> tuple[int, ...]:
    """Half powers of two of the usual surge, in whole milliseconds."""
    lengths_ns = (tuning.FULL_SURGE_NS * 2 ** (step / 2) for step in range(lowest, highest + 1))
    return tuple(int(round(length_ns, -6)) for length_ns in lengths_ns)


PERIODIC_WORK: Ladder = Ladder("a snapshot or a new file", _rungs_ns(0, 9), first_stride=3)
STATE_TRANSFER: Ladder = Ladder("a state transfer", _rungs_ns(-7, 10), first_stride=2)
LADDERS = {ladder.effect: ladder for ladder in (PERIODIC_WORK, STATE_TRANSFER)}
