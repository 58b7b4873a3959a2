"""Prints this commit's fifth of the planted bugs, as a value for `torture matrix --ids`."""

from pathlib import Path

from paxos_impl.mutants.pairs import PAIRS
from paxos_impl.mutants.registry import all_mutants
from tests.sampling import chosen_sample, sample_of

if __name__ == "__main__":
    names = [*all_mutants(), *(pair.ids for pair in PAIRS)]
    print(",".join(sorted(sample_of(names, chosen_sample(Path.cwd())))))
