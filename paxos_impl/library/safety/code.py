"""Code: which class a node runs, and which version of it."""

import inspect
import zlib
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from paxos_impl.errors import SetupError
from paxos_impl.library.safety.inputs import Inputs
from paxos_impl.library.stores import CallStore, HistoryDiffers, make_store
from paxos_impl.runtime.context import Context
from paxos_impl.state.kv import KeyValueStore
from paxos_impl.state_machine import StateMachine

VERSION_MAX = 2**63 - 1


@dataclass(frozen=True)
class Code:
    name: str
    former_names: tuple[str, ...]
    version: int
    digest: str
    """A checksum of the class's source files and constants, then one of the other code that it uses."""
    is_built_in: bool
    """The library's own store is tested with the library, so its snapshots and its replay are not checked."""

    @classmethod
    def of(cls, machine: StateMachine) -> Self:
        """Raises SetupError."""
        kind = type(machine)
        version = kind.code_version
        if type(version) is not int or not 1 <= version <= VERSION_MAX:
            raise SetupError(f"{kind.__name__}.code_version is {version!r}; it must be an integer from 1 on")
        for attribute in ("former_names", "transient_attributes"):
            names = getattr(kind, attribute)
            if not isinstance(names, tuple | list | set | frozenset) or any(type(name) is not str for name in names):
                raise SetupError(f"{kind.__name__}.{attribute} is {names!r}; it must be a tuple of strings")
        return cls(kind.__name__, tuple(kind.former_names), version, _digest_of(kind), kind is KeyValueStore)

    @property
    def names(self) -> tuple[str, ...]:
        return (self.name, *self.former_names)

    def has_files(self, digest: str) -> bool:
        """Whether the code with that digest had this class's own source files."""
        return digest[:8] == self.digest[:8]

    def how_to_overrule(self) -> str:
        return f'To change history, start with --accept-replay {self.digest} or Settings(accept_replay="{self.digest}")'

    def check_continues(self, name: str, version: int) -> None:
        """Raises HistoryDiffers unless this code may continue a state of that class and version."""
        if name not in self.names:
            raise HistoryDiffers(
                f"the state belongs to the class {name}, not to {self.name}. Start the node with {name}; "
                f'if you have renamed that class, give it former_names = ("{name}",)'
            )
        if version > self.version:
            raise HistoryDiffers(
                f"the cluster has moved on to version {version} of {name}, and this code has code_version "
                f"{self.version}. Start the node with the newer code"
            )


class Program:
    """A user's class, as ``Parts.store``: each call makes a new store. Raises StateMachineError or SetupError."""

    def __init__(
        self, make_machine: Callable[[], StateMachine], accept_replay: str = "", runs_everywhere: bool = False
    ) -> None:
        self._make_machine = make_machine
        self.runs_everywhere = runs_everywhere
        first = make_store(make_machine)
        self.code = Code.of(first.machine)
        self.runs_users_code = not self.code.is_built_in
        self.schema = "" if self.code.is_built_in else first.own_schema
        self.may_change_history = accept_replay == self.code.digest

    def __call__(self) -> CallStore:
        store = make_store(self._make_machine)
        store.may_change_history = self.may_change_history
        return store


def program_of(context: Context) -> Program:
    program: Program = context.planted[KeyValueStore]
    return program


def _digest_of(kind: type) -> str:
    checksum = 0
    for base in kind.__mro__:
        if base in StateMachine.__mro__:
            continue
        with suppress(OSError, TypeError):  # the class was typed at a prompt
            checksum = zlib.crc32(Path(inspect.getfile(base)).read_bytes(), checksum)
        for name, value in vars(base).items():
            if isinstance(value, int | float | str) and not name.startswith("__"):
                checksum = zlib.crc32(ascii((name, value)).encode(), checksum)
    if kind is KeyValueStore:
        return f"{checksum:08x}"
    return f"{checksum:08x}{sum(Inputs(kind, follows_loaded=False).code_sums) & 0xFFFF_FFFF:08x}"
