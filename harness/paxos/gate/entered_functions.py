"""Which functions of the Paxos the quick tests of each file entered when `make baseline` last watched them.

The record ages, so whatever it does not know counts as reachable: an edited test, a new function or a new module.
"""

import hashlib
from collections.abc import Collection
from itertools import groupby
from pathlib import Path

import msgspec

from harness.errors import UserError

RECORD = "tests/paxos_impl/entered-functions.json"

Function = tuple[str, str]
"""Its file and its qualified name."""


class _Stored(msgspec.Struct):
    functions: dict[str, str]
    """File -> the names of its functions, between spaces."""
    tests: dict[str, str]
    """Test file -> the hash of its text, and a hexadecimal number with a bit for each function."""


class EnteredFunctions:
    def __init__(self, tree: Path) -> None:
        """Raises UserError if the record is damaged. A missing one knows nothing."""
        self._tree = tree
        self._entered: dict[str, set[Function]] = {}
        try:
            self._read(msgspec.json.decode((tree / RECORD).read_bytes(), type=_Stored))
        except FileNotFoundError:
            return
        except (msgspec.DecodeError, ValueError) as error:
            raise UserError(f"{RECORD} is damaged ({error}); delete it, and run `make baseline`") from None

    def _read(self, stored: _Stored) -> None:
        functions = [(path, name) for path, names in stored.functions.items() for name in names.split()]
        for test, entry in stored.tests.items():
            text_hash, digits = entry.split()
            bits = int(digits, 16)
            if (self._tree / test).is_file() and text_hash == self._hash(test):
                self._entered[test] = {function for bit, function in enumerate(functions) if bits >> bit & 1}

    def _hash(self, test: str) -> str:
        return hashlib.sha256((self._tree / test).read_bytes()).hexdigest()[:12]

    def knows(self, test: str) -> bool:
        return test in self._entered

    def beside(self, changed: Collection[Function]) -> set[str]:
        """The test files that enter none of these functions. Its whole module stands in for one that no test entered."""
        known = set[Function]().union(*self._entered.values())
        targets = known.intersection(changed)
        for path, _ in set(changed) - known:
            neighbours = {function for function in known if function[0] == path}
            if not neighbours:
                return set()
            targets |= neighbours
        return {test for test, entered in self._entered.items() if targets and not entered & targets}

    def record(self, test: str, entered: Collection[Function]) -> None:
        """Store what a test file has entered."""
        self._entered[test] = set(entered)
        functions = sorted(set[Function]().union(*self._entered.values()))
        stored = _Stored({}, {})
        for path, own in groupby(functions, key=lambda function: function[0]):
            stored.functions[path] = " ".join(name for _, name in own)
        for file in sorted(self._entered):
            bits = sum(1 << bit for bit, function in enumerate(functions) if function in self._entered[file])
            stored.tests[file] = f"{self._hash(file)} {bits:x}"
        (self._tree / RECORD).write_bytes(msgspec.json.format(msgspec.json.encode(stored), indent=1) + b"\n")
