"""The two programs in programs/, and their mutants."""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

from benchmarks.mutation.edits import Mutant, mutants_of
from benchmarks.yardstick.network import Network, Tcp, Udp

FOLDER = Path(__file__).with_name("programs")
SHARED_FILES = ("files.py", "host.py", "journal.py", "machine.py")


class Code(NamedTuple):
    """The classes that run both in the simulator and on the real host."""

    replica: Any
    store: Any
    journal: Any
    machine: Any
    network: type[Network]


@dataclass(frozen=True)
class Program:
    name: str
    network: type[Network]

    def mutants(self) -> Iterator[Mutant]:
        for file in (f"{self.name}.py", f"{self.name}_store.py", "journal.py"):
            for mutant in mutants_of(file, _source(file), off_by_one=True):
                if not mutant.function.endswith(".trace"):  # a wrong report is no mistake of the protocol
                    yield mutant

    def load(self, mutant: Mutant | None = None) -> Code:
        def load_class(file: str, name: str) -> Any:
            namespace: dict[str, Any] = {}
            exec(compile(_edited(file, mutant), file, "exec"), namespace)
            return namespace[name]

        return Code(
            load_class(f"{self.name}.py", "Replica"),
            load_class(f"{self.name}_store.py", "Store"),
            load_class("journal.py", "Journal"),
            load_class("machine.py", "Machine"),
            self.network,
        )

    def write(self, folder: Path, mutant: Mutant | None = None) -> None:
        """Write all that the real host needs, with the system file."""
        folder.mkdir(parents=True, exist_ok=True)
        for file in (*SHARED_FILES, *(path.name for path in FOLDER.glob(f"{self.name}*.py"))):
            (folder / file).write_text(_edited(file, mutant))


@cache
def _source(file: str) -> str:
    return (FOLDER / file).read_text()


def _edited(file: str, mutant: Mutant | None) -> str:
    return mutant.source if mutant and mutant.path == file else _source(file)


PROGRAMS = {program.name: program for program in (Program("paxos", Udp), Program("raft", Tcp))}
