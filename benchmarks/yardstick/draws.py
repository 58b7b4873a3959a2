"""A draw is a folder. It has a copy of each mutant and of each unedited program, so later changes do not affect it.

draw.json         the mutants; written last
candidates.jsonl  all that were simulated, so that an interrupted draw continues
paxos-01/ ...     a mutant's files, and its edit.patch
paxos-control/    the unedited program
scores.jsonl      the results of all searches
"""

import ast
import hashlib
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from random import Random

import click
import msgspec

from benchmarks.mutation.edits import Mutant
from benchmarks.yardstick.harm import MAX_RUNS, Simulated, judge
from benchmarks.yardstick.program import PROGRAMS, Program
from benchmarks.yardstick.simulator import Harm
from harness.host.files import write_atomically

STALL_PATIENCE = 60
"""The runs within which a mutant must fail once only stalls are wanted. They are rare, and nearly all show that soon."""


class Candidate(msgspec.Struct, frozen=True):
    program: str
    edit: str
    digest: str
    """Identifies the edited file. Different edits may give the same one."""
    simulated: Simulated


def read_draw(folder: Path) -> dict[str, Candidate]:
    """The mutants, by the names of their folders."""
    if not (folder / "draw.json").exists():
        raise click.ClickException(f"{folder} has no finished draw; make one with `draw {folder}`")
    return msgspec.json.decode((folder / "draw.json").read_bytes(), type=dict[str, Candidate])


def read_lines[Line](file: Path, kind: type[Line]) -> list[Line]:
    return msgspec.json.Decoder(kind).decode_lines(file.read_bytes()) if file.exists() else []


def append_line(file: Path, line: msgspec.Struct) -> None:
    with file.open("ab") as lines:
        lines.write(msgspec.json.encode(line) + b"\n")


def draw(folder: Path, each: int, seed: int, excluded: Sequence[Candidate]) -> None:
    """Take the first ``each`` mutants of each program and kind of harm, in an order that the seed gives."""
    folder.mkdir(parents=True, exist_ok=True)
    drawn = {}
    for program in PROGRAMS.values():
        program.write(folder / f"{program.name}-control")
        mutants = _shuffled(program, seed, {other.digest for other in excluded})
        for number, (mutant, candidate) in enumerate(_first_harmful(program, mutants, each, folder), 1):
            name = f"{program.name}-{number:02}"
            program.write(folder / name, mutant)
            (folder / name / "edit.patch").write_text(mutant.patch())
            drawn[name] = candidate
    write_atomically(folder / "draw.json", msgspec.json.format(msgspec.json.encode(drawn)))


def _shuffled(program: Program, seed: int, excluded: set[str]) -> Iterator[tuple[str, Mutant]]:
    """The distinct mutants, with their digests."""
    mutants = list(program.mutants())
    Random(seed).shuffle(mutants)
    seen = set(excluded)
    for mutant in mutants:
        digest = hashlib.sha256(ast.dump(ast.parse(mutant.source)).encode()).hexdigest()[:16]
        if digest not in seen:
            seen.add(digest)
            yield digest, mutant


def _first_harmful(
    program: Program, mutants: Iterator[tuple[str, Mutant]], each: int, folder: Path
) -> Iterator[tuple[Mutant, Candidate]]:
    file = folder / "candidates.jsonl"
    known = {
        candidate.digest: candidate for candidate in read_lines(file, Candidate) if candidate.program == program.name
    }
    wanted = Counter({harm.value: each for harm in Harm})
    for digest, mutant in mutants:
        if digest not in known:
            simulated = judge(program.load(mutant), MAX_RUNS if wanted[Harm.SAFETY] else STALL_PATIENCE)
            known[digest] = Candidate(
                program.name, f"{mutant.path}:{mutant.lines.start} {mutant.name}", digest, simulated
            )
            append_line(file, known[digest])
        outcome = known[digest].simulated.outcome
        if wanted[outcome]:
            wanted[outcome] -= 1
            yield mutant, known[digest]
        if not wanted.total():
            return
    lacking = " and ".join(f"{count} of the kind {kind}" for kind, count in wanted.items() if count)
    raise click.ClickException(f"{program.name} has too few mutants: the draw lacks {lacking}. Ask for fewer.")
