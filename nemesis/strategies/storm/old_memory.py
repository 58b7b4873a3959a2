"""Reads the memory of releases that kept their tallies as counts in ``Memory.tried``."""

from nemesis.strategies.storm.effects import completion
from nemesis.strategies.storm.memory import Memory, Tally


def with_tallies(memory: Memory) -> Memory:
    costs = _take(memory, "cost: ")
    successes = _take(memory, "led to ")
    for effect, tries in _take(memory, "tried for ").items():
        memory.effects[effect] = Tally(tries=tries, effects=successes.get(effect, 0))
    for name, played in _take(memory, "stimulus: ").items():
        last_step = memory.effects.get(completion(name), Tally())
        effects = played * last_step.effects // last_step.tries if last_step.tries else played
        memory.scenarios[name] = Tally(tries=played, played=played, effects=effects, cost=costs.get(name, 0))
    return memory


def _take(memory: Memory, prefix: str) -> dict[str, int]:
    keys = [key for key in memory.tried if key.startswith(prefix)]
    return {key.removeprefix(prefix): memory.tried.pop(key) for key in keys}
