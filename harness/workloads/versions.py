"""Reads, writes, deletes and compare-and-sets on a store that gives each change a version.

As with registers, every value is written once, and a key retires after a few changes so that a lost one stays visible.
"""

from typing import Any, ClassVar

from harness.workloads.answers import UnreadableAnswer
from harness.workloads.version_replies import CAS, DELETE, READ, WRITE, parse_read, parse_version
from harness.workloads.workload import Request, Workload

KEYS_PER_GROWTH_STEP = 100
"""The changes per key grow each time this many keys have been used, which limits the final reads of a long run."""
OLD_VERSION_SHARE = 0.2
"""The share of compare-and-sets that expect any earlier version, such as one from before a delete."""
OLD_KEY_SHARE = 0.2


class Versions(Workload):
    """Settings: ``keys`` keys are in use at a time; each retires after ``writes`` changes (0: a random number)."""

    name = "versions"
    about = "a store in which each key's versions increase"
    needs: ClassVar[tuple[str, ...]] = (READ, WRITE, CAS, DELETE)
    model = "versions"
    settings: ClassVar[dict[str, int]] = {"keys": 3, "writes": 0}
    mix: ClassVar[dict[str, float]] = {READ: 0.4, WRITE: 0.25, CAS: 0.25, DELETE: 0.1}
    stateless_clients = True
    ordered: ClassVar[bool] = True
    changes_per_key: ClassVar[tuple[int, ...]] = (2, 4, 8, 24)

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._keys: list[str] = []
        self._changes_left: dict[str, int] = {}
        self._seen: dict[str, list[Any]] = {}
        """The versions of each key exactly as the client returned them, and None where it had no value."""
        self._live = [self._new_key() for _ in range(self.settings["keys"])]

    def _new_key(self) -> str:
        key = f"k{len(self._keys)}"
        growth = 1 + len(self._keys) // KEYS_PER_GROWTH_STEP
        self._changes_left[key] = self.settings["writes"] or growth * self.choose(*self.changes_per_key)
        self._seen[key] = [None]
        self._keys.append(key)
        return key

    def _recent_key(self) -> str:
        """Any key that has been used; the newer, the likelier."""
        age = int((len(self._keys) + 1) ** self.draw())  # log-uniform, from 1 to the number of keys
        return self._keys[-age]

    def next(self, client: int) -> Request:
        return self._request(client, self.function())

    def _request(self, client: int, function: str) -> Request:
        key = self.choose(*self._live)
        if function == READ:
            return Request(READ, self._recent_key() if self.draw() < OLD_KEY_SHARE else key)
        self._changes_left[key] -= 1
        if self._changes_left[key] <= 0:
            self._live[self._live.index(key)] = self._new_key()
        if function == DELETE:
            return Request(DELETE, key)
        if function == WRITE:
            return Request(WRITE, key, (self.unique(),))
        seen = self._seen[key]
        expected = self.choose(*seen) if self.draw() < OLD_VERSION_SHARE else seen[-1]
        return Request(CAS, key, (expected, self.unique()))

    def with_key(self, request: Request, key: Any) -> Request:
        if request.f == CAS:
            _version_of_old_key, value = request.arguments
            return Request(CAS, key, (None, value))
        return Request(request.f, key, request.arguments)

    def convert(self, request: Request, answer: Any) -> Any:
        try:
            self._validate(request, answer)
        except ValueError as error:
            raise UnreadableAnswer(f"the answer to {request.f}: {error}") from None
        return answer

    def _validate(self, request: Request, answer: Any) -> None:
        changed_nothing = request.f != WRITE and (answer is None or answer is False)
        if request.f == READ:
            parse_read(answer, ordered=self.ordered)
        elif not changed_nothing and not (request.f == DELETE and answer is True):
            parse_version(answer, ordered=self.ordered)

    def answered(self, client: int, request: Request, answer: Any) -> None:
        seen = self._seen[request.key]
        if request.f == DELETE or (request.f == READ and answer is None):
            seen.append(None)
        elif request.f == READ:
            version, value = answer
            seen.append(None if value is None else version)
        elif answer is not None and answer is not False:
            seen.append(answer)

    def refused(self, client: int, request: Request) -> None:
        if request.f in (WRITE, CAS, DELETE):
            self._changes_left[request.key] += 1

    def last(self, client: int) -> list[Request]:
        return [Request(READ, key) for key in reversed(self._keys)]


class Revisions(Versions):
    name = "revisions"
    about = "versions that come from one counter for all keys"
    model = "revisions"


class Tags(Versions):
    name = "tags"
    about = "versions that are opaque, such as ETags"
    model = "tags"
    ordered = False
