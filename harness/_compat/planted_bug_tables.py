"""All planted bugs as Markdown tables, which the manual no longer has."""

import re

from harness.devtools.markdown import markdown_table
from paxos_impl.mutants.pairs import PAIRS
from paxos_impl.mutants.registry import FAMILIES, Mutant, all_mutants


def document() -> str:
    blocks = []
    for family in FAMILIES:
        bugs = (_cells(bug) for bug in all_mutants().values() if bug.family == family)
        blocks.append(f"### {family.capitalize()}\n")
        blocks.append(markdown_table(("id", "bug", "rule", "paper", "breaks", "source", "detected by"), bugs))
    return "\n".join([*blocks, "### Pairs\n", markdown_table(("ids", "why they fail only together"), PAIRS)])


def _cells(one: Mutant) -> tuple[str, ...]:
    detected_by = f"none: {one.equivalent}" if one.equivalent else one.oracle
    return one.id, one.about, one.rule, one.paper, one.breaks or "nothing", origin(one.source), detected_by


def origin(source: str) -> str:
    """The real system in which the planted bug originally occurred, without the issue or pull request number."""
    return re.sub(r"\s(?:#|PR )\d+", "", re.sub(r"CASSANDRA-\d+", "cassandra", source))
