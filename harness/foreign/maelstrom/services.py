"""The services that Maelstrom nodes can use: ``lin-kv``, ``seq-kv``, ``lww-kv`` and ``lin-tso``.

No fault affects them.
"""

import json
import random
from typing import Any, NamedTuple

# Maelstrom's error codes.
MISSING = 20
PRECONDITION = 22
UNSUPPORTED = 10

OLD_STATES = 32
"""The number of most recent states from which ``seq-kv`` may serve a read."""
REPLICAS = 5
ABSENT = sentinel("ABSENT")
UNCHANGED = sentinel("UNCHANGED")


class _Version(NamedTuple):
    number: int
    """The number of the change that wrote it, among all changes of the service, from 1."""
    value: Any


_UNWRITTEN = _Version(0, ABSENT)


class Refusal(Exception):
    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.body = {"type": "error", "code": code, "text": text}


def key_of(body: dict[str, Any]) -> Any:
    return _identity(body.get("key"))


def _identity(value: Any) -> str:
    """A canonical form for comparing JSON values.

    In it, ``1``, ``"1"`` and ``true`` differ, and field order does not matter.
    """
    return json.dumps(value, sort_keys=True)


def operate(held: Any, body: dict[str, Any], create: bool = True) -> tuple[dict[str, Any], Any]:
    """Apply a request to a key whose value is ``held`` or ABSENT. Returns (reply, new value or UNCHANGED).

    Raises Refusal.
    """
    kind = body.get("type")
    if kind == "read":
        if held is ABSENT:
            raise Refusal(MISSING, "key does not exist")
        return {"type": "read_ok", "value": held}, UNCHANGED
    if kind == "write":
        return {"type": "write_ok"}, body.get("value")
    if kind == "cas":
        if held is ABSENT:
            if not (create and body.get("create_if_not_exists")):
                raise Refusal(MISSING, "key does not exist")
        elif _identity(held) != _identity(body.get("from")):
            raise Refusal(PRECONDITION, f"expected {body.get('from')!r}, but had {held!r}")
        return {"type": "cas_ok"}, body.get("to")
    raise Refusal(UNSUPPORTED, f"this service supports read, write and cas, not {kind!r}")


class Linearizable:
    def __init__(self) -> None:
        self.values: dict[Any, Any] = {}

    def ask(self, caller: str, body: dict[str, Any]) -> dict[str, Any]:
        key = key_of(body)
        answer, value = operate(self.values.get(key, ABSENT), body)
        if value is not UNCHANGED:
            self.values[key] = value
        return answer


class Sequential:
    """A request that changes nothing may run on an old state, but never on one older than its caller has seen."""

    def __init__(self, draw: random.Random) -> None:
        self.draw = draw
        self.newest = 0
        """The number of changes so far, which identifies the newest state."""
        self.values: dict[Any, list[_Version]] = {}
        """Each key's versions, oldest first. Versions that no read can return any more are dropped."""
        self.seen: dict[str, int] = {}
        """The newest state that each caller has seen."""

    def ask(self, caller: str, body: dict[str, Any]) -> dict[str, Any]:
        key = key_of(body)
        oldest = max(self.seen.get(caller, 0), self.newest - OLD_STATES + 1)
        state = self.seen[caller] = self.draw.randint(oldest, self.newest)
        held = self._value_at(key, state)
        answer, value = operate(held, body)
        if value is UNCHANGED or (held is not ABSENT and _identity(value) == _identity(held)):
            return answer
        # The request changes something, so it must run again, on the newest state.
        self.seen[caller] = self.newest  # even if the request now fails
        answer, value = operate(self._value_at(key, self.newest), body)
        self._write(key, value)
        self.seen[caller] = self.newest
        return answer

    def _write(self, key: Any, value: Any) -> None:
        self.newest += 1
        versions = self.values.setdefault(key, [])
        versions.append(_Version(self.newest, value))
        oldest_readable = self.newest - OLD_STATES + 1
        while len(versions) > 1 and versions[1].number <= oldest_readable:
            versions.pop(0)

    def _value_at(self, key: Any, state: int) -> Any:
        return next((value for since, value in reversed(self.values.get(key, ())) if since <= state), ABSENT)


class LastWriteWins:
    """Replicas that merge occasionally. The newest write of a key wins."""

    def __init__(self, draw: random.Random) -> None:
        self.draw = draw
        self.replicas: list[dict[Any, _Version]] = [{} for _ in range(REPLICAS)]
        self.clock = 0

    def ask(self, caller: str, body: dict[str, Any]) -> dict[str, Any]:
        key = key_of(body)
        receiver, sender = self.draw.sample(self.replicas, 2)
        if sender.get(key, _UNWRITTEN).number > receiver.get(key, _UNWRITTEN).number:
            receiver[key] = sender[key]
        replica = self.draw.choice(self.replicas)
        answer, value = operate(replica.get(key, _UNWRITTEN).value, body, create=False)
        if value is not UNCHANGED:
            self.clock += 1
            replica[key] = _Version(self.clock, value)
        return answer


class Timestamps:
    def __init__(self) -> None:
        self.next = 0

    def ask(self, caller: str, body: dict[str, Any]) -> dict[str, Any]:
        if body.get("type") != "ts":
            raise Refusal(UNSUPPORTED, f"lin-tso supports ts, not {body.get('type')!r}")
        self.next += 1
        return {"type": "ts_ok", "ts": self.next - 1}


class Services:
    def __init__(self, seed: int) -> None:
        self._by_name: dict[str, Linearizable | Sequential | LastWriteWins | Timestamps] = {
            "lin-kv": Linearizable(),
            "seq-kv": Sequential(random.Random(f"{seed}/seq-kv")),
            "lww-kv": LastWriteWins(random.Random(f"{seed}/lww-kv")),
            "lin-tso": Timestamps(),
        }

    def ask(self, name: str, caller: str, body: dict[str, Any]) -> dict[str, Any]:
        try:
            answer = self._by_name[name].ask(caller, body)
        except Refusal as refusal:
            answer = refusal.body
        return answer | {"in_reply_to": body["msg_id"]} if "msg_id" in body else answer
