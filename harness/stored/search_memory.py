"""Migrates sites.json and search.json."""

from itertools import pairwise
from typing import Any

from msgspec.structs import replace

from nemesis.search_memory.memory import Memory, Tally
lazy from harness.programs.servers.storm.effects import completion


def with_run_numbers(progress: list[Any]) -> list[Any]:
    """Some releases stored a ``Step`` for each run, without its number."""
    numbers = [0, *(step.runs for step in progress)]
    if all(earlier < later for earlier, later in pairwise(numbers)):
        return progress
    return [replace(step, runs=runs) for runs, step in enumerate(progress, 1)]


def with_tallies(memory: Memory) -> Memory:
    """Some releases kept their tallies as counts in ``Memory.tried``."""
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
